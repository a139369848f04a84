package io.github.postrider.spring;

/** Fails an event without retries. The message goes into the dead letter, and not into the log. */
public class PermanentException extends RuntimeException {
    private static final long serialVersionUID = 1;

    public PermanentException(String message) {
        super(message);
    }

    public PermanentException(String message, Throwable cause) {
        super(message, cause);
    }
}
