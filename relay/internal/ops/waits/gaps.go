package waits

import (
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
)

// Gap is a group of which Kafka has deleted unread records.
type Gap struct {
	Group       string
	Backfilling bool
}

// BackfillCommand fills the gap. It needs the outbox's configuration.
func (g Gap) BackfillCommand() diagnosis.Text {
	return diagnosis.Run("postrider inbox backfill --inbox " + shellquote.Word(g.Group+"=URL"))
}

// ResumeCommand gives up the gap's events. It needs the consumer's database.
func (g Gap) ResumeCommand() diagnosis.Text {
	return diagnosis.Run("postrider inbox resume --group " + shellquote.Word(g.Group))
}

// Guide is the page of the manual about both commands.
func (Gap) Guide() string { return "docs/operate/recipes.md#closing-a-gap" }

// HasGap reports whether any of a group's waits is for deleted records.
func (l List) HasGap(group string) bool {
	return slices.ContainsFunc(l.Waits, func(w Wait) bool { return w.Group == group && w.Kind == OffsetLost })
}

// Gaps returns one for each group that has any.
func (l List) Gaps() (gaps []Gap) {
	for _, w := range l.Waits {
		gap := Gap{w.Group, slices.ContainsFunc(l.Replays, func(r Replays) bool { return r.Group == w.Group && r.Backfill })}
		if w.Kind == OffsetLost && !slices.Contains(gaps, gap) {
			gaps = append(gaps, gap)
		}
	}
	return gaps
}
