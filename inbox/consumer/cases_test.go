package consumer

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/kafka"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

func TestNamesAndLimits_AreThoseOfTheSharedCases(t *testing.T) {
	t.Parallel()
	var cases struct {
		Limits  map[string]int
		Headers []string          `json:"dead_letter_headers"`
		Replay  map[string]string `json:"replay_headers"`
		Classes []Class
		Kinds   []string `json:"wait_kinds"`
		Keys    []struct {
			Hex, Text string
			Repeat    int
		} `json:"key_texts"`
	}
	text, err := os.ReadFile("../../sdk/failure-cases.json")
	if err = cmp.Or(err, json.Unmarshal(text, &cases)); err != nil {
		t.Fatal(err)
	}
	o := Options{Group: "g", OnFailure: Skip}.withDefaults()
	for name, got := range map[string]int{
		"retry_seconds": int(o.TimeoutGrace / time.Second), "first_pause_milliseconds": int(o.Retry.Initial / time.Millisecond),
		"longest_pause_seconds": int(o.Retry.Max / time.Second), "reason_bytes": maxReason, "parked_id_bytes": maxParkedID,
		"remembered_parked_keys": backlog.MaxParkedKeys, "parked_keys_reload_seconds": int(backlog.ParkedKeysLast / time.Second),
		"report_refresh_seconds": int(offsetmeta.Refresh / time.Second), "replay_check_milliseconds": int(kafka.ReplayCheck / time.Millisecond),
	} {
		if got != cases.Limits[name] {
			t.Errorf("%s is %d, want %d", name, got, cases.Limits[name])
		}
	}
	for _, c := range cases.Keys {
		key, _ := hex.DecodeString(c.Hex)
		if got := inbox.KeyText(bytes.Repeat(key, max(1, c.Repeat))); got != c.Text {
			t.Errorf("key %s is stored as %s", c.Hex, got)
		}
	}

	d := o.read(nil, backlog.NewDelivery(&kgo.Record{}))
	d.unapplied = true
	var headers []string
	for _, h := range newApplier(&o).newCopy(d, errors.New("failed"), 0).Record.Headers {
		headers = append(headers, h.Key)
	}
	if !slices.Equal(headers, cases.Headers) || cases.Replay["discard"] != HeaderReplayDiscard || cases.Replay["release"] != HeaderReplayRelease {
		t.Errorf("the headers are %v", headers)
	}
	if !slices.Equal(cases.Classes, []Class{ClassRetriable, ClassPermanent, ClassUndecodable, ClassNoID, ClassBehind}) ||
		!slices.Equal(cases.Kinds, []string{offsetmeta.Running, offsetmeta.RetryAfter, offsetmeta.NoHandler, offsetmeta.Database, offsetmeta.Timeout, offsetmeta.Forward}) {
		t.Errorf("the cases have the classes %v and the kinds %v", cases.Classes, cases.Kinds)
	}
}
