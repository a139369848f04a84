package io.github.postrider.spring.internal.backlog;

import io.github.postrider.spring.internal.position.PositionTable;
import java.sql.SQLException;
import java.util.concurrent.atomic.AtomicLong;

/** What the attempts of a record need of the assignment under which it was fetched. Any thread may call it. */
public interface AssignmentState {
    /** Whether the record at this offset was there before the start, so that the previous owner can have had it. */
    boolean isInherited(long offset);

    /** Whether the previous owner may have died in a handler. */
    boolean isSuspect();

    /** Counts the handlers that have returned since the start. */
    AtomicLong handled();

    /** Whether the rounds are late. A pool can hide an outage, by keeping both them and a handler waiting. */
    boolean isInDoubt();

    /** Does for a worker what the next round would do. */
    Void verify(PositionTable table) throws SQLException;

    void requireUnheld();
}
