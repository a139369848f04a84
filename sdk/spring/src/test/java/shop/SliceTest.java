package shop;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.test.TestEvents;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Import;

@Import(Points.class)
class SliceTest extends JpaSlice {
    @Test
    void sliceHasTheOutboxAndTheServicesMapper(
            @Autowired Accounts accounts, @Autowired Points points, @Autowired TestEvents events) {
        Account account = accounts.save(new Account("PrePersist"));
        points.earn(account.id, 5);

        assertThat(events.written()).extracting(TestEvents.Written::type).containsExactly("active", "Earned");
        assertThat(events.written().get(1).payload()).asString().contains("account_id");
        assertThat(events.deliver()).isOne();
        assertThat(account.points).isEqualTo(5);
    }
}
