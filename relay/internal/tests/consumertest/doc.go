// Package consumertest holds the tests of inbox/consumer that need an in-process Kafka, drivers or real servers. Nothing
// ships from it.
package consumertest
