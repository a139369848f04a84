package example.postrider;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import example.postrider.Failure.Kind;
import example.postrider.PartitionRetries.Retry;
import example.postrider.PostriderProperties.OnFailure;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.util.ConcurrentLruCache;

/** Decides what happens to each record. Returning lets its offset be committed, and throwing makes it wait. */
final class InboxListener implements MessageListener<byte[], byte[]> {
    private static final Logger log = LoggerFactory.getLogger(InboxListener.class);

    private final PostriderProperties properties;
    private final Inbox inbox;
    private final Handlers handlers;
    private final PartitionRetries retries;
    private final DeadLetters deadLetters;
    private final Runnable recheckTopics;
    private final ConcurrentLruCache<String, Long> unknownSince =
            new ConcurrentLruCache<>(1000, type -> System.nanoTime());

    InboxListener(PostriderProperties properties, Inbox inbox, Handlers handlers, PartitionRetries retries,
            DeadLetters deadLetters, Runnable recheckTopics) {
        this.properties = properties;
        this.inbox = inbox;
        this.handlers = handlers;
        this.retries = retries;
        this.deadLetters = deadLetters;
        this.recheckTopics = recheckTopics;
    }

    @Override
    public void onMessage(ConsumerRecord<byte[], byte[]> record) {
        var delivery = Delivery.of(record, properties.replayTopic());
        try {
            apply(delivery);
        } catch (RuntimeException | Error e) {
            // An Error is caught too, because it would stop the container and leave the service running without it.
            Failure failure = Failure.of(e);
            Retry retry = retries.failed(record, failure);
            log.warn("{} failed, attempt {}, at {}: {}",
                    delivery, retry.attempts, delivery.position(), failure.redacted(retry.attempts == 1));
            if (properties.onFailure() == OnFailure.HOLD) {
                logHeld(delivery, failure, retry);
            }
            if (shouldRetry(delivery, failure, retry) || !writeDeadLetter(delivery, failure, retry)) {
                // The cause is left out so that nothing else can log it.
                throw new IllegalStateException(delivery + " will be retried");
            }
        }
    }

    private void apply(Delivery delivery) {
        if (delivery.isDiscard()) {
            if (delivery.id() != null) {
                inbox.discard(delivery.id());
            }
            log.info("discarded {}", delivery);
        } else if (delivery.type() != null && properties.ignoredTypes().contains(delivery.type())) {
            log.debug("ignoring {}", delivery);
        } else if (delivery.id() == null) {
            throw new Failure(Kind.NO_ID, "the record has no usable id; set event_id to at most 255 characters");
        } else if (inbox.once(delivery.id(), delivery.originTime(), () -> handlers.handle(delivery))) {
            log.info("applied {}", delivery);
        } else {
            log.info("skipping duplicate {}", delivery);
        }
    }

    /** A held event has no dead letter to carry the message. It can quote the payload, so the user must ask for it. */
    private static void logHeld(Delivery delivery, Failure failure, Retry retry) {
        if (retry.attempts == 1) {
            log.warn("{} holds its partition; for the error's message, set this logger to DEBUG", delivery);
        }
        log.debug("{}: {}", delivery, failure.reason());
    }

    private boolean shouldRetry(Delivery delivery, Failure failure, Retry retry) {
        return properties.onFailure() == OnFailure.HOLD || switch (failure.kind) {
            case UNAVAILABLE -> true;
            case RETRIABLE -> retry.spent.compareTo(properties.retryFor()) < 0;
            case UNKNOWN_TYPE -> {
                long since = unknownSince.get(delivery.type());
                yield System.nanoTime() - since < properties.unknownTypeFor().toNanos();
            }
            case PERMANENT, UNDECODABLE, NO_ID -> false;
        };
    }

    /** Returns whether Kafka has acknowledged the dead letter. One that is still in flight is not sent again. */
    private boolean writeDeadLetter(Delivery delivery, Failure failure, Retry retry) {
        try {
            if (retry.deadLetter == null || retry.deadLetter.isCompletedExceptionally()) {
                retry.deadLetter = deadLetters.send(delivery, failure, retry.attempts);
            }
            retry.deadLetter.copy().orTimeout(DeadLetters.WAIT_MILLIS, MILLISECONDS).join();
        } catch (RuntimeException e) {
            log.error("cannot write {} to {}, so its partition waits: {}; check the topic's ACLs and size limit",
                    delivery, properties.deadTopic(), NestedExceptionUtils.getMostSpecificCause(e).toString());
            recheckTopics.run();
            return false;
        }
        log.error("{} is a dead letter in {} ({})", delivery, properties.deadTopic(), failure.kind.deadLetterClass);
        return true;
    }
}
