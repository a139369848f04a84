package io.github.postrider.spring;

import java.time.Duration;
import java.util.Objects;

/** Asks for another attempt after a delay. Only the event's key waits, and {@code postrider.retry-for} does not run. */
public class RetryAfterException extends RuntimeException {
    private static final long serialVersionUID = 1;

    final Duration delay;

    public RetryAfterException(Duration delay) {
        super("retry after " + delay);
        this.delay = Objects.requireNonNull(delay, "delay");
    }
}
