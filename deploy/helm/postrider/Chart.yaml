apiVersion: v2
name: postrider
description: Relays transactional outboxes to Kafka
version: 0.6.0
