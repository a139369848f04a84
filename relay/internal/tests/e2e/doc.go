// Package e2e tests the postrider binary against real databases and a real Kafka, as a user runs it.
//
// The tests build the binary from the checkout. POSTRIDER_TEST_BINARY names another one to test instead.
package e2e
