package shop;

import io.github.postrider.spring.Outbox;
import jakarta.persistence.PostPersist;
import jakarta.persistence.PostUpdate;
import jakarta.persistence.PrePersist;
import jakarta.persistence.PreRemove;
import jakarta.persistence.PreUpdate;
import java.util.Map;

/** Writes an event from the callback that an account's id begins with. */
public class AccountListener {
    private final Outbox outbox;

    public AccountListener(Outbox outbox) {
        this.outbox = outbox;
    }

    @PrePersist
    void prePersist(Account account) {
        write("PrePersist", account);
    }

    @PostPersist
    void postPersist(Account account) {
        write("PostPersist", account);
    }

    @PreUpdate
    void preUpdate(Account account) {
        write("PreUpdate", account);
    }

    @PostUpdate
    void postUpdate(Account account) {
        write("PostUpdate", account);
    }

    @PreRemove
    void preRemove(Account account) {
        write("PreRemove", account);
    }

    private void write(String callback, Account account) {
        if (account.id.startsWith(callback)) {
            Map<String, String> columns = account.state.equals("taken") ? Map.of("event_id", "taken") : Map.of();
            outbox.write("Account", account.id, account.state, Map.of(), columns);
        }
    }
}
