package kafka

import (
	"testing"
	"time"
)

func TestGroup_RetiresMarkedProgressOfIdleLanes(t *testing.T) {
	t.Parallel()
	eachGroup(t, func(t *testing.T, p groupPlace) {
		o := GroupOptions{Name: groupName(t), Table: "t", Lanes: 1, Flows: 1}
		a := p.start(t, o, newKeeper(t, &ownership{owner: map[int32]string{}}, "a"), Options{})
		until(t, time.Minute, "a has the lane", func() bool { return a.owns(0) })
		s := openTx(t, p.seed, a.Group, Options{})
		mark(wellSent(t, sendTx(t, s, row(newTopic(t, p.seed, 1, nil), "k", "v", 0))))
		until(t, 30*time.Second, "the progress is retired", func() bool {
			a.atLog(0, func(l *laneLog) { l.at = time.Now().Add(-time.Second) }) // too recent for the periodic commit
			noted, err := a.offsetFetch(t.Context(), []int32{0}, true)
			return err == nil && len(noted) == 1 && len(noted[0].note.Sent) == 0 && noted[0].offset == a.from(0)
		})
	})
}
