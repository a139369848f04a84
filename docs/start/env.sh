# The tutorial's paths and addresses. Source this file in each terminal: . docs/start/env.sh
export ORDERS_DATABASE_URL=sqlite:/tmp/postrider-tutorial # a file for each service
export ORDERS_LISTEN=127.0.0.1:8090                       # the order service
export ORDERS_KAFKA_LISTEN=127.0.0.1:9095                 # the embedded Kafka
export ORDERS_RELAY_LISTEN=127.0.0.1:8091                 # metrics and health of the relay

# The same for the command postrider.
export POSTRIDER_DATABASE_URL=sqlite:/tmp/postrider-tutorial/orders.db
export POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=$ORDERS_KAFKA_LISTEN
export POSTRIDER_HTTP_LISTEN=$ORDERS_RELAY_LISTEN

orders=http://$ORDERS_LISTEN
