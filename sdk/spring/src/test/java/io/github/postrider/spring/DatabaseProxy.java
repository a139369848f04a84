package io.github.postrider.spring;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/** Stands before a shared database, so that one test can have an outage. */
final class DatabaseProxy implements AutoCloseable {
    private final ServerSocket listener = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();
    private volatile boolean down;

    DatabaseProxy(Database kind) throws IOException {
        URI server = URI.create(Servers.variable("POSTRIDER_TEST_" + kind));
        inBackground(() -> {
            while (true) {
                Socket client = listener.accept();
                if (down) {
                    client.close();
                    continue;
                }
                var upstream = new Socket(server.getHost(), server.getPort());
                sockets.addAll(List.of(client, upstream));
                pipe(client, upstream);
                pipe(upstream, client);
            }
        });
    }

    String address() {
        return "127.0.0.1:" + listener.getLocalPort();
    }

    void cut() throws IOException {
        down = true;
        for (Socket socket : sockets) {
            socket.close();
        }
    }

    void restore() {
        down = false;
    }

    @Override
    public void close() throws IOException {
        listener.close();
        cut();
    }

    private static void pipe(Socket from, Socket to) {
        inBackground(() -> {
            try (from; to) {
                to.setTcpNoDelay(true);
                from.getInputStream().transferTo(to.getOutputStream());
            }
        });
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
