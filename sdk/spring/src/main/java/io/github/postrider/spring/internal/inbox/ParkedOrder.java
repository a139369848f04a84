package io.github.postrider.spring.internal.inbox;

import java.sql.SQLException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Remembers in which order the events of a key were parked. Without it, each replay would sort all of the key's rows.
 * A row that is parked later comes after those that it knows.
 */
final class ParkedOrder {
    private static final int IDS = 1000;
    private static final int FEW_IDS = 16;
    private static final int MAX_IDS = 100_000;

    /** The statements on one key's rows. */
    interface Rows {
        List<String> first(int limit) throws SQLException;

        /** Returns false if the row is gone, or was that of an applied event and is gone now. */
        boolean isOpen(String id) throws SQLException;
    }

    private record Known(Deque<String> ids, long readAt) {}

    // The oldest comes first.
    private final Map<Object, Known> keys = new LinkedHashMap<>();
    private int count;

    /** Reports whether an open row of the key comes before this one. */
    boolean isBehind(Object key, String own, Rows rows) throws SQLException {
        while (true) {
            String head = head(key);
            if (head == null) {
                List<String> first = rows.first(limit());
                if (first.isEmpty()) {
                    return false;
                }
                remember(key, first);
                head = first.get(0);
            }
            if (head.equals(own) || rows.isOpen(head)) {
                return !head.equals(own);
            }
            drop(key, head);
        }
    }

    synchronized void clear() {
        keys.clear();
        count = 0;
    }

    private synchronized int limit() {
        return count < MAX_IDS ? IDS : FEW_IDS;
    }

    private synchronized String head(Object key) {
        for (var all = keys.values().iterator(); all.hasNext(); ) {
            Known oldest = all.next();
            if (System.nanoTime() - oldest.readAt() <= ParkedTable.RELOAD_AFTER.toNanos()) {
                break;
            }
            count -= oldest.ids().size();
            all.remove();
        }
        return keys.containsKey(key) ? keys.get(key).ids().peekFirst() : null;
    }

    private synchronized void remember(Object key, List<String> ids) {
        Known before = keys.remove(key);
        count += ids.size() - (before == null ? 0 : before.ids().size());
        keys.put(key, new Known(new ArrayDeque<>(ids), System.nanoTime()));
    }

    private synchronized void drop(Object key, String id) {
        if (keys.containsKey(key) && id.equals(keys.get(key).ids().peekFirst())) {
            keys.get(key).ids().removeFirst();
            count--;
        }
    }
}
