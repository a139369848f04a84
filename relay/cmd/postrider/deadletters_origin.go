package main

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// keepConfigInput lets a configuration on stdin be read a second time.
func (c *cli) keepConfigInput() io.Reader {
	var kept bytes.Buffer
	if options, _ := c.configOptions(); options.File == "-" && c.in != nil {
		c.in = io.TeeReader(c.in, &kept)
	}
	return &kept
}

// copyCheck returns a deadletters.Act.CheckCopy. Without --outbox, cfg has only the top-level settings. The outboxes
// list is then read at the first of the relay's copies, because consumers' records do not depend on it.
func (c *cli) copyCheck(ctx context.Context, cfg *config.Config, stdin io.Reader, topic string,
) func(*deadletters.Letter, *kgo.Record) (string, string) {
	load := sync.OnceValues(func() (ops.Origins, error) {
		all, err := c.withOutboxes(cfg, stdin)
		if err != nil {
			return nil, err
		}
		return ops.OriginsOf(ctx, all, c.target(cfg).Cluster, topic), nil
	})
	return func(l *deadletters.Letter, r *kgo.Record) (reason, outbox string) {
		origins, err := load()
		if err != nil {
			return "cannot be checked against the outboxes list: " + err.Error(), ""
		}
		return origins.Check(l, r)
	}
}

// withOutboxes adds the outboxes list to the top-level settings, unless --outbox has chosen one of them.
func (c *cli) withOutboxes(cfg *config.Config, stdin io.Reader) (*config.Config, error) {
	if c.outbox.name != "" {
		return cfg, nil
	}
	options, _ := c.configOptions() // they have been checked
	options.Stdin, options.Offline = stdin, true
	loaded, err := config.Load(options)
	if err != nil || len(loaded.Outboxes()) == 0 {
		return cfg, err
	}
	for _, entry := range loaded.Outboxes() {
		loaded.Record.Headers.Deny = append(slices.Clip(loaded.Record.Headers.Deny), entry.Record.Headers.Deny...)
	}
	return &loaded.Config, nil
}
