package ops

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/store"
)

// statusBound is where status stops counting rows.
const statusBound = 10_000

// Status describes an outbox. Its JSON form is public.
type Status struct {
	Outbox struct {
		New              event.Count `json:"new"`
		Scheduled        event.Count `json:"scheduled"`
		Sending          event.Count `json:"sending"`
		Failed           event.Count `json:"failed"`
		Dead             event.Count `json:"dead"`
		UnknownStatus    event.Count `json:"unknown_status"`
		BlockedKeys      event.Count `json:"blocked_keys"`
		OldestPendingAge float64     `json:"oldest_pending_age_seconds"`
	} `json:"outbox"`
	Stalled      *string            `json:"stalled"` // what waits and why, or null
	Relays       []condition.Status `json:"relays"`
	Lanes        []Lane             `json:"lanes"`
	Standbys     []control.Standby  `json:"standbys,omitempty"`
	LanesUnknown *string            `json:"lanes_unknown"` // why the lanes could not be read, or null
	Source       map[string]any     `json:"source"`

	Log     *store.SourceStatus `json:"-"` // in log-only mode; also part of Source
	Warning error               `json:"-"` // why UnknownStatus could not be counted
}

// ReadStatus reads the backlog from the table and the lanes from Kafka. Only the table must be available.
// Relays is left empty: a relay adds its own state, other processes use FetchRelays.
func ReadStatus(ctx context.Context, cfg *store.Target, outbox store.Outbox) (Status, error) {
	n, err := outbox.Counts(ctx, statusBound)
	if err != nil {
		return Status{}, err
	}
	s := Status{Relays: []condition.Status{}, Lanes: []Lane{}, Source: map[string]any{"kind": cfg.Relay.Source, "claim": string(cfg.Relay.Claim)}}
	s.Outbox.New, s.Outbox.Sending, s.Outbox.Failed, s.Outbox.Dead = n.New, n.Sending, n.Failed, n.Dead
	s.Outbox.Scheduled, s.Outbox.BlockedKeys, s.Outbox.OldestPendingAge = n.Scheduled, n.BlockedKeys, n.OldestPendingAge.Seconds()
	s.Outbox.UnknownStatus, s.Warning = outbox.CountUnknown(ctx)
	s.addPosition(ctx, &cfg.Config, outbox)
	if cfg.Relay.Claim != event.ClaimLanes {
		return s, nil
	}
	if lanes, err := DescribeLanes(ctx, cfg); err != nil {
		s.LanesUnknown = NullString(err.Error())
	} else if len(lanes) > 0 {
		AddLaneLag(ctx, outbox.Queue(), lanes, n)
		s.Lanes, s.Standbys = lanes, Standbys(lanes)
	}
	return s, nil
}

// AddStall completes a status whose Relays are set. It may watch the outbox for a few seconds.
func (s *Status) AddStall(ctx context.Context, cfg *config.Config, outbox store.Outbox) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	unowned := len(s.Lanes) > 0 && !slices.ContainsFunc(s.Lanes, func(l Lane) bool { return l.Relay != "" })
	if s.Log != nil && s.Log.State != store.PositionOK && s.LanesUnknown != nil && len(s.Relays) == 0 { // Kafka would time out again
		return
	}
	verdict, _ := stall.Check(ctx, cfg, outbox, stall.Limit(cfg), stall.Observed{Relays: s.Relays, NoRelay: unowned}) // the other parts report errors
	s.Stalled = NullString(verdict)
}

// addPosition adds the log position, if the outbox has one, or the reason why it is unknown.
func (s *Status) addPosition(ctx context.Context, cfg *config.Config, outbox store.Outbox) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	st, err := outbox.Position(ctx)
	if err != nil {
		st = &store.SourceStatus{State: "unknown", Error: NullString(err.Error())}
	} else if st == nil {
		return
	}
	s.Log, s.Source["after_send"] = st, cfg.Relay.AfterSend
	s.Source["state"], s.Source["error"], s.Source["slot"] = st.State, st.Error, st.Slot
	s.Source["position"], s.Source["committed_at"] = st.Position, st.CommittedAt
	s.Source["behind_bytes"], s.Source["retained_bytes"] = st.BehindBytes, st.RetainedBytes
}

// FetchRelays queries the outbox's relay at http.listen. If there is none, it returns the reason.
func FetchRelays(ctx context.Context, cfg *config.Config) (relays []condition.Status, reason string) {
	relays, listen := []condition.Status{}, cfg.HTTP.Listen
	if listen == config.Off {
		return relays, "not queried because http.listen is off"
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+listen+"/api/v1/status?outbox="+url.QueryEscape(cfg.Outbox.Name), nil)
	if err != nil {
		return relays, err.Error()
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return relays, "no response from http.listen " + listen
	}
	defer func() { _ = resp.Body.Close() }()
	var body struct {
		Relays []condition.Status `json:"relays"`
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&body); err != nil || resp.StatusCode != http.StatusOK {
		return relays, "unexpected response from http.listen " + listen
	}
	if len(body.Relays) == 0 {
		return relays, "the relay at http.listen " + listen + " does not run this outbox"
	}
	return body.Relays, ""
}
