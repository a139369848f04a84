package writer;

import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.OutboxEvent;
import io.github.postrider.spring.PostriderConsumer;
import io.github.postrider.spring.test.TestEvents;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.transaction.support.TransactionTemplate;

/** A service that only writes. OptionalLibrariesTest runs it with nothing but JDBC on its class path. */
@SpringBootApplication
public class Writer {
    public static void main(String[] args) {
        try (var context = SpringApplication.run(Writer.class, args)) {
            Outbox outbox = context.getBean(Outbox.class);
            context.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
                outbox.write(OutboxEvent.of("Order", "1", "Created", new byte[] {1}).header("tenant", "eu"));
                try {
                    outbox.write("Order", "1", "Created", new int[] {1});
                } catch (IllegalStateException e) {
                    System.out.println(e.getMessage());
                }
            });
            TestEvents events = context.getBean(TestEvents.class);
            System.out.println("headers " + events.written().get(0).headers() + ", applied " + events.deliver());
            System.out.println(context.getBean(PostriderConsumer.class).status().error());
        }
    }
}
