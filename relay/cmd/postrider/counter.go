package main

import "time"

// counter returns a function that shows the progress of a long task at a terminal, in a line every two seconds.
func (c *cli) counter() func(what string, done int64) {
	if !isTerminal(c.errOut) {
		return func(string, int64) {}
	}
	last := time.Now()
	return func(what string, done int64) {
		if time.Since(last) >= 2*time.Second {
			last = time.Now()
			c.talk("%s: %d", what, done)
		}
	}
}
