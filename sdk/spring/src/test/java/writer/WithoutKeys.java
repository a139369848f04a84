package writer;

import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.PostriderHandler;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.test.TestEvents;
import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.transaction.support.TransactionTemplate;

/** A consumer that does not read its event's encrypted field. OptionalLibrariesTest runs it without Tink. */
@EnableAutoConfiguration
public class WithoutKeys {
    record Order(String sku) {}

    @PostriderHandler("Created")
    void on(Order order) {
        System.out.println("handled " + order.sku());
    }

    public static void main(String[] args) {
        try (var context = SpringApplication.run(WithoutKeys.class, args)) {
            context.getBean(TransactionTemplate.class).executeWithoutResult(status -> context.getBean(Outbox.class)
                    .write("Order", "1", "Created", Map.of("sku", "TEA", "card", Map.of("$encrypted", "x"))));
            context.getBean(TestEvents.class).deliver();
            try {
                // A consumer does this at its start, but none starts on H2.
                context.getBean(Groups.class).topLevel().useKeys("../../payload/protect/testdata/keys.json");
            } catch (IllegalStateException e) {
                System.out.println(e.getMessage());
            }
        }
    }
}
