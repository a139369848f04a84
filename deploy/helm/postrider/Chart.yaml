apiVersion: v2
name: postrider
description: Relays one transactional outbox to Kafka
version: 0.1.0
