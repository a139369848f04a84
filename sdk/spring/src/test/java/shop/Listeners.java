package shop;

import org.springframework.context.event.EventListener;
import org.springframework.stereotype.Component;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;

/** Runs a test's action from each kind of listener. */
@Component
public class Listeners {
    public record AtOnce(Runnable action) {}

    public record BeforeCommit(Runnable action) {}

    public record AfterCommit(Runnable action) {}

    public record AfterRollback(Runnable action) {}

    @EventListener
    void on(AtOnce event) {
        event.action().run();
    }

    @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
    void on(BeforeCommit event) {
        event.action().run();
    }

    @TransactionalEventListener
    void on(AfterCommit event) {
        event.action().run();
    }

    @TransactionalEventListener(phase = TransactionPhase.AFTER_ROLLBACK)
    void on(AfterRollback event) {
        event.action().run();
    }
}
