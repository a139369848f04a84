package example.postrider;

/** Fails an event without retries. The message goes into the dead letter, and not into the log. */
public class PermanentException extends RuntimeException {
    public PermanentException(String message) {
        super(message);
    }

    public PermanentException(String message, Throwable cause) {
        super(message, cause);
    }
}
