# Written by postrider dev. It is replaced at each start.
# Keep the first line: it makes commands ignore the POSTRIDER_ variables, except for the database's password and the log.
record:
  source: /outbox
outbox.name: "dev-d57qouh2"
database.url: "sqlite:/tmp/shop/.postrider/dev.db"
kafka.bootstrap.servers: "127.0.0.1:9092"
http.listen: "127.0.0.1:8080"
relay:
  source: poll
  after_send: mark
  lanes: 2
  create_topics: {partitions: 3, replication_factor: 1}
