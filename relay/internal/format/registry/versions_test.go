package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/connect"
)

// records returns a union of records with int fields, each written as its name and those of its fields.
func records(types ...string) sr.Schema {
	for i, text := range types {
		names := strings.Fields(text)
		for j := 1; j < len(names); j++ {
			names[j] = fmt.Sprintf(`{"name":%q,"type":"int"}`, names[j])
		}
		types[i] = fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, names[0], strings.Join(names[1:], ","))
	}
	return sr.Schema{Schema: "[" + strings.Join(types, ",") + "]"}
}

// event returns the value of an event in the subject s, or its failure.
func (r *rig) event(eventType, document string) string {
	return valueOrFailure(r.Encode(Target{Subject: "s", EventType: eventType}, []byte(document)))
}

func valueOrFailure(value []byte, failure *event.Failure) string {
	if failure != nil {
		return failure.Error()
	}
	return string(value)
}

func TestAValueTakesTheNewestVersionThatFits(t *testing.T) {
	r := newRig(t)
	r.add("s", records("A id old older"))
	second, third := r.add("s", records("A id old")), r.add("s", records("A id"))
	require.Equal(t, third+"\x00\x02", r.event("A", `{"id":1}`))
	require.Equal(t, second+"\x00\x02\x04", r.event("A", `{"id":1,"old":2}`))
	require.Contains(t, r.event("A", `{"id":1,"new":2}`), `field "new"`)

	r.restart()
	require.NoError(t, r.Compare(Target{Subject: "s", EventType: "A"}, []byte(second+"\x00\x02\x04"), []byte(`{"id":1,"old":2}`)))
	for value, want := range map[string]string{
		second + "\x00\x02\x06": "another value", third + "\x00\x02": "is missing", "\x00\x00\x00\x01\x00": "no usable", `{"id":1,"old":2}`: "no schema id",
	} {
		require.ErrorContains(t, r.Compare(Target{Subject: "s", EventType: "A"}, []byte(value), []byte(`{"id":1,"old":2}`)), want)
	}
}

func TestAnotherVersionNeverChangesAnEventsType(t *testing.T) {
	r := newRig(t)
	r.add("s", records("Created id"))
	require.Len(t, r.event("Created", `{"id":1}`), 7)
	second := r.add("s", records("Created id", "Paid id", "Cancelled id reason"))
	require.Equal(t, second+"\x02\x02", r.event("Paid", `{"id":1}`), "it also fits the cached version")
	require.Contains(t, r.event("Cancelled", `{"id":1}`), `field "reason" is missing`)
	require.Contains(t, r.event("Other", `{"id":1}`), "fits both")

	r.add("s", records("Created id", "Cancelled id reason"))
	r.age(refreshAfter)
	require.Equal(t, second+"\x02\x02", r.event("Paid", `{"id":1}`))
	require.Empty(t, r.warnings)
	require.Len(t, r.event("Other", `{"id":1}`), 7)
	require.Contains(t, r.warnings[0], `event type "Other", which is published as Created`)
}

func TestAnEventThatNeedsANewerVersionWaitsForTheRegistry(t *testing.T) {
	for _, status := range []int64{http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests} {
		r := newRig(t)
		first := r.add("s", records("A id", "B id b"))
		require.Equal(t, first+"\x00\x02", r.event("A", `{"id":1}`))
		second := r.add("s", records("A id new", "C id"))
		r.status.Store(status)
		for range 2 {
			r.age(retryAfter)
			require.Contains(t, r.event("A", `{"id":1,"new":1}`), "[unavailable]")
			require.Contains(t, r.event("C", `{"id":1}`), "[unavailable]")
			require.Equal(t, first+"\x00\x02", r.event("A", `{"id":1}`))
		}
		require.Len(t, r.warnings, 1)
		require.Contains(t, r.warnings[0], fmt.Sprint("HTTP ", status))
		r.status.Store(0)
		r.age(retryAfter)
		require.Equal(t, second+"\x02\x02", r.event("C", `{"id":1}`))
	}
}

func TestNothingIsPublishedUnderAWriteRule(t *testing.T) {
	for rules, refused := range map[string]bool{
		`"domainRules":[{"name":"pii","type":"ENCRYPT","mode":"WRITEREAD"}]`:            true,
		`"domainRules":[{"name":"pii","type":"CEL","mode":"WRITE"}]`:                    true,
		`"encodingRules":[{"name":"pii","type":"ENCRYPT_PAYLOAD","mode":"WRITEREAD"}]`:  true,
		`"domainRules":[{"name":"pii","mode":"WRITE","disabled":true},{"mode":"READ"}]`: false,
		`"migrationRules":[{"name":"pii","mode":"UPGRADE"}]`:                            false,
	} {
		r := newRig(t)
		r.add("s", sr.Schema{Schema: `{"type":"string"}`})
		results := func() []string {
			return []string{r.event("A", `"a"`),
				valueOrFailure(r.Encode(Target{Subject: "s", Kind: sr.TypeJSON}, []byte(`"a"`))),
				valueOrFailure(r.Encode(Target{Subject: "s", KeyOf: "t"}, []byte(`"a"`))),
				valueOrFailure(r.EncodeDerived(Target{Subject: "s"}, connect.Text([]byte("a")), 0))}
		}
		results()
		r.latestAnswer.Store(new(`{"id":9,"version":2,"schema":"{\"type\":\"string\"}","ruleSet":{` + rules + "}}"))
		r.age(refreshAfter)
		for _, result := range results() {
			require.Equal(t, refused, strings.Contains(result, `has the rule "pii"`), "%s: %q", rules, result)
			require.Equal(t, !refused, Framed([]byte(result)))
		}
	}
}

func TestAKeyKeepsItsVersion(t *testing.T) {
	to := Target{Subject: "s", KeyOf: "t"}
	for name, key := range map[string]func(*rig) string{
		"registered": func(r *rig) string { return valueOrFailure(r.Encode(to, []byte(`"k"`))) },
		"derived":    func(r *rig) string { return valueOrFailure(r.EncodeDerived(to, connect.Text([]byte("k")), 0)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			version := func(doc string) string {
				return r.add("s", sr.Schema{Schema: `{"type":"string","doc":"` + doc + `"}`}) + "\x02k"
			}
			first, second := version("1"), version("2")
			require.Equal(t, second, key(r), "an empty topic takes the latest")
			r.lastKey = []byte(second)
			version("3")
			r.age(refreshAfter)
			require.Equal(t, second, key(r))
			r.restart()
			require.Equal(t, second, key(r))
			require.Empty(t, r.warnings)

			r.topicErr = ErrUnreadable
			fourth := version("4")
			r.age(refreshAfter)
			require.Equal(t, second, key(r))
			require.Contains(t, r.warnings[0], "use version 2")
			r.restart()
			require.Equal(t, fourth, key(r), "a relay without the Read ACL keeps publishing")

			r.topicErr = errors.New("no broker")
			r.restart()
			require.Contains(t, key(r), "[unavailable]")
			r.keyVersion = 1
			require.Equal(t, first, key(r))
			r.keyVersion = 9
			require.Contains(t, key(r), "has no version 9")
		})
	}
}

func (r *rig) readLastKey(_ context.Context, _ string, accept func([]byte) bool) ([]byte, error) {
	if r.topicErr != nil || !accept(r.lastKey) {
		return nil, r.topicErr
	}
	return r.lastKey, nil
}
