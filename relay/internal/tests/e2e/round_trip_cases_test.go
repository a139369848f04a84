package e2e

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// The dimensions of a round trip, as indexes into a tripCase.
const (
	tripTable = iota
	tripDatabase
	tripMode
	tripProfile
	tripEnvelope
	tripKey
	tripValue
	tripRules
	tripOutboxes
	tripSchedule
	tripPath
	tripDimensions
)

// tripChoices lists the values of each dimension. A new feature that touches records belongs here.
var tripChoices = [tripDimensions][]string{
	tripTable:    {"own", "status", "uuid"},
	tripDatabase: {onPostgres, onMySQL, onMariaDB, onSQLite},
	tripMode:     {"poll", "tail", "log-only"},
	tripProfile:  {"postrider", "debezium", "cloudevents-binary", "cloudevents-structured"},
	tripEnvelope: {"none", "json", "eventuate"},
	tripKey:      {"raw", "string", "json", "json-with-schema", "connect-avro", "avro", "json-schema"},
	tripValue: {"raw", "string", "json", "json-with-schema", "connect-avro", "avro", "json-schema",
		"json:fields", "json-with-schema:expand", "connect-avro:expand"},
	tripRules:    {"clear", "redact", "encrypt"},
	tripOutboxes: {"single", "list"},
	tripSchedule: {"now", "scheduled"},
	tripPath:     {"first", "retry", "redirect", "replay", "dead-letter", "repair"},
}

// tripCase has a choice for each dimension, or "" where none has been made yet.
type tripCase [tripDimensions]string

func (c tripCase) String() string { return strings.Join(c[:], ",") }

// refusal returns what the relay must name when it refuses the case at start, or "" if the case must work.
func (c tripCase) refusal() string {
	beyond := func(dimension int, allowed ...string) bool {
		return c[dimension] != "" && !slices.Contains(allowed, c[dimension])
	}
	switch {
	case c[tripDatabase] == onSQLite && beyond(tripMode, "poll"):
		return "relay.source"
	case strings.HasPrefix(c[tripProfile], "cloudevents") && beyond(tripEnvelope, "none"):
		return "record.envelope"
	case c[tripProfile] == "cloudevents-structured" && beyond(tripValue, "raw", "string", "json-schema"):
		return "record.value.format"
	}
	return ""
}

// pairs returns every two of the case's choices.
func (c tripCase) pairs() (pairs []tripCase) {
	for i := range c {
		for j := range i {
			if c[i] != "" && c[j] != "" {
				var pair tripCase
				pair[i], pair[j] = c[i], c[j]
				pairs = append(pairs, pair)
			}
		}
	}
	return pairs
}

func everyTripPair() (pairs []tripCase) {
	for i := range tripChoices {
		for j := range i {
			var pair tripCase
			for _, pair[i] = range tripChoices[i] {
				for _, pair[j] = range tripChoices[j] {
					pairs = append(pairs, pair)
				}
			}
		}
	}
	return pairs
}

// pairwiseTrips returns cases that contain every pair of choices. A refused case publishes nothing, so it covers only
// the pair that is refused.
func pairwiseTrips(seed uint64) (cases []tripCase) {
	random, covered := rand.New(rand.NewPCG(seed, 0)), map[tripCase]bool{}
	for _, c := range everyTripPair() {
		if covered[c] {
			continue
		}
		refused := c.refusal() != ""
		for _, dimension := range random.Perm(tripDimensions) {
			if c[dimension] == "" && refused {
				c[dimension] = tripChoices[dimension][0]
			} else if c[dimension] == "" {
				c[dimension] = c.bestChoice(dimension, covered, random)
			}
		}
		for _, pair := range c.pairs() {
			covered[pair] = covered[pair] || !refused
		}
		cases = append(cases, c)
	}
	return cases
}

// bestChoice returns a choice that is not refused and covers the most new pairs.
func (c tripCase) bestChoice(dimension int, covered map[tripCase]bool, random *rand.Rand) (best string) {
	most := -1
	for _, i := range random.Perm(len(tripChoices[dimension])) {
		c[dimension] = tripChoices[dimension][i]
		gain := len(slices.DeleteFunc(c.pairs(), func(pair tripCase) bool { return covered[pair] }))
		if gain > most && c.refusal() == "" {
			best, most = c[dimension], gain
		}
	}
	return best
}

func TestRoundTrip_CasesCoverEveryPair(t *testing.T) {
	t.Parallel()
	cases := pairwiseTrips(tier.Seed(t))
	for _, pair := range everyTripPair() {
		require.True(t, slices.ContainsFunc(cases, func(c tripCase) bool {
			return c.refusal() == pair.refusal() && slices.Contains(c.pairs(), pair)
		}), pair.String())
	}
}
