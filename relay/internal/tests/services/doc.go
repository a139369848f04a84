// Package services holds the Go, Python, Django and Spring consumers to one contract. It runs a shop in each language as processes beside a real
// relay, and judges them by a ledger that database triggers keep. It also tests the shipped alerts on them, in a real Prometheus.
//
// POSTRIDER_TEST_EXAMPLES names another examples directory to test, such as a release's. Its shops run as they are, without
// the handlers in testdata.
package services
