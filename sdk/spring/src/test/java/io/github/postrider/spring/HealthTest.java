package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.test.util.ReflectionTestUtils;

/** The two Boots have the health types in different packages, so the test calls them by name. */
@Tag("wide")
class HealthTest extends OnKafka {
    @Test
    void showsTheConsumersStateButIsNeverDown() {
        send(0, "postponed");
        start(List.of());
        await(() -> consumer.status().waiting().size() == 1);
        assertHealth("UP", Map.of("running", true, "waiting", 1, "deleted", 0));

        consumer.stop();
        assertHealth("UNKNOWN", Map.of("running", false, "waiting", 0, "deleted", 0, "error", "it has stopped"));
    }

    private void assertHealth(String status, Map<String, Object> details) {
        Object indicator = service.context().getBean("postriderHealthIndicator");
        Object health = ReflectionTestUtils.invokeMethod(indicator, "health");
        assertThat(health).hasFieldOrPropertyWithValue("status.code", status)
                .hasFieldOrPropertyWithValue("details", details);
    }
}
