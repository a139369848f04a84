package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityListeners;
import jakarta.persistence.Id;
import jakarta.persistence.Table;
import org.hibernate.annotations.FilterDef;
import org.springframework.data.domain.AbstractAggregateRoot;

@Entity
@Table(name = "accounts")
@FilterDef(name = "active", defaultCondition = "state = 'active'")
@EntityListeners(AccountListener.class)
public class Account extends AbstractAggregateRoot<Account> {
    @Id
    public String id;
    public String state = "active";
    public int points;

    protected Account() {}

    public Account(String id) {
        this.id = id;
    }

    /** Spring Data publishes the event when the account is saved. */
    public Account announce(Object event) {
        return andEvent(event);
    }
}
