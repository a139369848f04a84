package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.kafka.Poller;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.UnaryOperator;

/** Stands before a shared server, so that one test can have an outage. */
public final class TcpProxy implements AutoCloseable {
    private final ServerSocket listener = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();
    private volatile boolean down;
    private volatile boolean frozen;

    public TcpProxy(Database kind) throws IOException {
        this(URI.create(Servers.variable("POSTRIDER_TEST_" + kind)));
    }

    TcpProxy(URI server) throws IOException {
        inBackground(() -> {
            while (true) {
                Socket client = listener.accept();
                if (down) {
                    client.close();
                    continue;
                }
                var upstream = new Socket(server.getHost(), server.getPort());
                sockets.addAll(List.of(client, upstream));
                pipe(client, upstream, bytes -> bytes);
                // A broker names its own address, which would lead the client around the proxy.
                pipe(upstream, client, bytes -> bytes.replace(server.getHost() + asBytes(server.getPort()),
                        server.getHost() + asBytes(listener.getLocalPort())));
            }
        });
    }

    String address() {
        return "127.0.0.1:" + listener.getLocalPort();
    }

    public void cut() throws IOException {
        down = true;
        for (Socket socket : sockets) {
            socket.close();
        }
    }

    /** Keeps accepting connections, but passes nothing. */
    void freeze() {
        frozen = true;
    }

    public void restore() {
        down = false;
    }

    @Override
    public void close() throws IOException {
        listener.close();
        cut();
    }

    private void pipe(Socket from, Socket to, UnaryOperator<String> edit) {
        inBackground(() -> {
            try (from; to) {
                to.setTcpNoDelay(true);
                var buffer = new byte[1 << 16];
                for (int count; (count = from.getInputStream().read(buffer)) >= 0; ) {
                    if (!frozen) {
                        to.getOutputStream()
                                .write(edit.apply(new String(buffer, 0, count, ISO_8859_1)).getBytes(ISO_8859_1));
                    }
                }
            }
        });
    }

    private static String asBytes(int port) {
        return new String(ByteBuffer.allocate(4).putInt(port).array(), ISO_8859_1);
    }

    private interface Work {
        void run() throws IOException;
    }

    private static void inBackground(Work work) {
        Poller.daemon("proxy", () -> {
            try {
                work.run();
            } catch (IOException closed) {
                return;
            }
        }).start();
    }
}
