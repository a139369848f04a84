// Package leak holds the exceptions to the tests' goroutine leak checks.
package leak

import "go.uber.org/goleak"

// IgnoreFakeBroker ignores kfake's own goroutine, which can deadlock when it is closed while a control function sleeps.
func IgnoreFakeBroker() goleak.Option {
	return goleak.IgnoreAnyFunction("github.com/twmb/franz-go/pkg/kfake.(*Cluster).continueSleptControl")
}
