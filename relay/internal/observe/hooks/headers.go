package hooks

import (
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/decode/cloudevents"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

const warnInterval = time.Hour

// Headers counts credential headers when their event is sent or dead, so retries do not count.
// It reports an empty event_id header, and the headers that a CloudEvents profile drops.
type Headers struct {
	Record  config.Record
	Metrics *metrics.Metrics
	Log     *slog.Logger

	mu     sync.Mutex
	warned map[string]bool
	since  time.Time
}

// Sent implements Observer.
func (c *Headers) Sent(e *event.Event, _ event.Receipt, _, _ time.Duration) { c.inspect(e) }

// Failed implements Observer.
func (c *Headers) Failed(e *event.Event, _ *event.Failure, next event.State) {
	if next == event.StateDead {
		c.inspect(e)
	}
}

func (c *Headers) inspect(e *event.Event) {
	if e.ID == "" && c.shouldWarn("event_id") {
		c.Log.Warn("event has no id, so consumers cannot deduplicate it; fill the column of outbox.columns.event_id in every row",
			"row", string(e.Row), "event_type", e.Type)
	}
	cloudEvents := c.Record.Profile == record.ProfileCloudEventsBinary || c.Record.Profile == record.ProfileCloudEventsStructured
	deny, allow := c.Record.Headers.Deny, c.Record.Headers.Allow
	for _, h := range e.Headers {
		if cloudEvents && overridden(e, h) && !credential.Withheld(deny, allow, h.Name) && c.shouldWarn(h.Name) {
			c.Log.Warn("header is not published, because the relay sets this CloudEvents attribute; map it in outbox.columns, or add it to record.headers.deny",
				"header", h.Name, "event_id", e.ID)
		}
		if !credential.Is(h.Name) {
			continue
		}
		if denied := credential.Withheld(deny, allow, h.Name); denied || credential.Unmistakable(h.Name) {
			c.Metrics.CredentialHeader(denied)
		}
	}
}

func (c *Headers) shouldWarn(name string) bool {
	name = strings.ToLower(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.since) >= warnInterval {
		c.warned, c.since = map[string]bool{}, time.Now()
	}
	if c.warned[name] {
		return false
	}
	c.warned[strings.Clone(name)] = true
	return true
}

// overridden reports whether a CloudEvents profile drops a row's header and publishes another value.
func overridden(e *event.Event, h event.Header) bool {
	name, _ := cloudevents.Attribute(h.Name)
	if !cloudevents.Reserved(name) || len(h.Value) == 0 {
		return false
	}
	value := string(h.Value)
	switch name {
	case "id":
		return value != e.ID
	case "specversion":
		return value != "1.0"
	case "type":
		if e.Type != "" {
			return value != e.Type
		}
	case "datacontenttype":
		for _, other := range e.Headers {
			if strings.EqualFold(other.Name, "content-type") {
				return value != string(other.Value)
			}
		}
	}
	_, err := cloudevents.Normalize(name, value)
	return name == "data" || err != nil || cloudevents.Check(name, value) != nil
}
