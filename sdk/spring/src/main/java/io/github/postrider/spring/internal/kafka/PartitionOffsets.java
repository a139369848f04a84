package io.github.postrider.spring.internal.kafka;

import org.apache.kafka.clients.consumer.OffsetAndMetadata;

/** What Kafka says of a partition. The id is in hex, or empty without topic ids. The group's offset may be null. */
record PartitionOffsets(String topicId, long start, long end, OffsetAndMetadata committed) {}
