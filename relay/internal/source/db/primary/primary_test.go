package primary

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

func TestChoose(t *testing.T) {
	writable := func(host string, timeline int64) answer {
		return answer{Server: Server{ID: host, Writable: true, Timeline: timeline}, host: host}
	}
	standby := answer{host: "standby"}
	down := answer{host: "down", err: errors.New("connection refused")}
	denied := answer{host: "denied", err: &diagnosis.Diagnosis{Kind: diagnosis.Permission, Thing: "server denied", Reason: "rejects the user"}}
	alias := writable("a", 0)
	alias.host = "alias"

	for name, c := range map[string]struct {
		answers   []answer
		host, err string
	}{
		"the writable host":                   {answers: []answer{standby, down, denied, writable("a", 1)}, host: "a"},
		"the latest timeline":                 {answers: []answer{writable("old", 1), writable("new", 2), writable("older", 1)}, host: "new"},
		"a standby while the primary is down": {answers: []answer{down, standby}, host: "standby"},
		"one server under two names":          {answers: []answer{writable("a", 0), alias}, host: "a"},
		"two writable MySQL servers":          {answers: []answer{writable("a", 0), writable("b", 0)}, err: "both a and b are writable"},
		"a refusal beside a standby":          {answers: []answer{standby, denied}, err: "rejects the user; server standby: is read-only"},
		"no answer":                           {answers: []answer{down, denied}, err: "connection refused; server denied: rejects the user"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := choose(c.answers)
			require.Equal(t, c.host, got.host)
			if c.err == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.err)
			}
		})
	}
}
