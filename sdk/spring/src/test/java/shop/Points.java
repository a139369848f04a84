package shop;

import io.github.postrider.spring.EventHandler.Event;
import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.PermanentException;
import io.github.postrider.spring.PostriderHandler;
import jakarta.validation.constraints.Positive;
import java.util.List;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** A service as a user writes it, with handlers that are called through its proxy. */
@Service
@Transactional
class Points {
    record Earned(String accountId, @Positive int points) {}

    private final Accounts accounts;
    private final Outbox outbox;

    Points(Accounts accounts, Outbox outbox) {
        this.accounts = accounts;
        this.outbox = outbox;
    }

    public void earn(String account, int points) {
        outbox.write("Account", account, "Earned", new Earned(account, points));
    }

    @PostriderHandler("Earned")
    void on(Earned earned) {
        Account account = accounts.findById(earned.accountId()).orElseThrow(() -> new PermanentException("no account"));
        account.points += earned.points();
        if (account.points > 100) {
            accounts.flush();
            throw new ArithmeticException("too many points");
        }
    }

    @PostriderHandler("Imported")
    void on(Event<List<Earned>> event) {
        event.payload().forEach(earned -> earn(earned.accountId(), earned.points()));
    }

    @PostriderHandler("Echo")
    void echo(Event<Earned> event) {
        outbox.write("Account", "echo", "Echo", event.payload());
    }
}
