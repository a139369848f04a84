package config

import (
	"cmp"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Retention says when and how settled rows leave the table.
type Retention struct {
	Sent       time.Duration // 0 keeps sent rows forever
	Dead       time.Duration // the same for dead rows that block no key
	Mode       string        // "delete", "archive" or "partition"
	Batch      int           // rows per transaction
	ArchiveDir string
}

func (c *checker) retention() {
	r := c.Retention
	for path, keep := range map[string]time.Duration{"retention.sent": r.Sent, "retention.dead": r.Dead} {
		if keep != 0 && keep < time.Second {
			c.bad(path, formatDuration(keep)+" is out of range", diagnosis.Say("use at least 1s, or 0 to keep the rows"))
		}
	}
	c.choice("retention.mode", r.Mode, []string{"delete", "archive", "partition"})
	c.choice("outbox.cascade", cmp.Or(c.Outbox.Cascade, "refuse"), []string{"refuse", "allow"})
	within(c, "retention.batch", r.Batch, 1, 10_000)
	switch {
	case c.LogOnly() && r.Mode == "partition":
		c.bad("retention.mode", r.Mode+" is not available with relay.after_send: leave", diagnosis.Say("use delete or archive"))
	case r.Mode == "archive" && r.ArchiveDir == "":
		c.bad("retention.mode", "archive needs a directory", diagnosis.Say("set retention.archive_dir"))
	case r.Mode == "archive" && c.Relay.AfterSend == "delete" && r.Sent > 0:
		c.bad("retention.mode", "relay.after_send: delete removes sent rows before they can be archived", diagnosis.Say("set relay.after_send: mark"))
	case (r.Mode == "delete" || r.Mode == "partition") && r.ArchiveDir != "":
		c.bad("retention.archive_dir", "retention.mode "+r.Mode+" would remove rows without archiving them", diagnosis.Say("set retention.mode: archive, or remove this key"))
	case r.Mode == "partition" && strings.HasPrefix(c.DatabaseURL(), "sqlite:"):
		c.bad("retention.mode", "SQLite has no partitions", diagnosis.Say("use delete or archive"))
	}
}
