package io.github.postrider.spring.internal.inbox;

import static org.assertj.core.api.Assertions.assertThat;

import java.sql.SQLException;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class ParkedOrderTest implements ParkedOrder.Rows {
    private final Set<String> open = new LinkedHashSet<>();
    private long rowsRead;

    @Test
    void eachReplayOfALongHistoryReadsAFewRows() throws SQLException {
        IntStream.range(0, 10_000).forEach(i -> open.add("e" + i));
        var order = new ParkedOrder();
        for (int i = 0; i < 10_000; i++) {
            assertThat(order.isBehind("key", "last", this)).isTrue();
            assertThat(order.isBehind("key", "e" + i, this)).isFalse();
            open.remove("e" + i);
        }
        assertThat(order.isBehind("key", "last", this)).isFalse();
        assertThat(rowsRead).isLessThan(20 * 10_000);
    }

    @Override
    public List<String> first(int limit) {
        rowsRead += open.size();
        return open.stream().limit(limit).toList();
    }

    @Override
    public boolean isOpen(String id) {
        rowsRead++;
        return open.contains(id);
    }
}
