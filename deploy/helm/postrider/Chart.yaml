apiVersion: v2
name: postrider
description: Relays transactional outboxes to Kafka
version: 0.2.0
