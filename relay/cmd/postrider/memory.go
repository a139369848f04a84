package main

import (
	"runtime/debug"

	"github.com/postrider/postrider/relay/internal/text/envref"
)

// limitMemory is for commands that stream a whole table. Their live heap is small, so the default collects too often.
func (c *cli) limitMemory(bytes int64) (restore func()) {
	if envref.Lookup(c.environ, "GOGC")+envref.Lookup(c.environ, "GOMEMLIMIT") != "" {
		return func() {}
	}
	percent, limit := debug.SetGCPercent(600), debug.SetMemoryLimit(bytes)
	return func() {
		debug.SetMemoryLimit(limit)
		debug.SetGCPercent(percent)
	}
}
