package attempts

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWatch(t *testing.T) {
	// Each step lasts some seconds, and ends with the given verdict.
	type step struct {
		seconds int
		does    string
		failing bool
	}
	failed := step{31, "fail", true}
	for name, steps := range map[string][]step{
		"failures must last for the limit":    {{30, "fail", false}, {1, "fail", true}},
		"slow retries count":                  {{1, "fail", false}, {40, "idle", false}, {1, "fail", true}},
		"an idle relay is not failing":        {{3600, "idle", false}},
		"rare failures do not add up":         {{1, "fail", false}, {61, "idle", false}, {1, "fail", false}},
		"other events are published":          {{3600, "fail and succeed", false}},
		"a success starts the time again":     {failed, {1, "fail and succeed", false}, {30, "fail", false}},
		"the failing events are discarded":    {failed, {60, "idle", true}, {1, "idle", false}},
		"a standby is tried again":            {failed, {599, "stand by", true}, {1, "stand by", false}},
		"time without lanes does not count":   {{20, "fail", false}, {20, "stand by", false}, {20, "fail", false}},
		"the lanes return, and it fails more": {failed, {300, "stand by", true}, {5, "idle", true}, {3600, "fail", true}},
	} {
		t.Run(name, func(t *testing.T) {
			var engine, log Counter
			w, now := Watch{Limit: 30 * time.Second}, time.Now()
			for i, s := range steps {
				var got string
				for range s.seconds {
					engine.Succeeded(Read)
					if s.does != "idle" {
						engine.Failed(Send)
					}
					if s.does == "fail and succeed" {
						log.Succeeded(Send)
					}
					now = now.Add(time.Second)
					got = w.Observe(now, Sum(&engine, &log, nil), s.does != "stand by")
				}
				require.Equal(t, s.failing, got == "publishing", "step %d", i)
			}
		})
	}
}
