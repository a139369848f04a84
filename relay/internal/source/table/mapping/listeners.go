package mapping

import (
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// What Spring Modulith's table needs.
const (
	ListenerColumn = "listener_id"

	ListenersCause = "Spring Modulith has a row for each event and listener, so events would be published twice, and other listeners' rows completed"
)

// ListenersFix is the remedy for ListenersCause.
var ListenersFix = diagnosis.Say("set outbox.where: {listener_id: ID} to the listener that sends events to Kafka; ").SQL("SELECT DISTINCT listener_id lists them")

// IsModulith reports whether the table is Spring Modulith's, whatever the preset.
func (c Catalog) IsModulith() bool {
	return c.Find(ListenerColumn) != "" && c.Find(Presets[SpringModulith].Columns.Payload) != ""
}

// IgnoresListeners reports whether a mapping neither selects rows by their listener, nor gives each listener a topic.
func IgnoresListeners(t event.Table) bool {
	used := strings.Join(append(slices.Collect(maps.Keys(t.Where)), t.Columns.Topic), " ")
	return !strings.Contains(strings.ToLower(used), ListenerColumn)
}
