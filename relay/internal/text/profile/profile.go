// Package profile names the headers of the record profiles.
package profile

// Headers returns the headers that a profile writes first, in order. The first holds the event id.
func Headers(profile string) []string {
	if profile == "debezium" {
		return []string{"id"}
	}
	return []string{"event_id", "event_type", "aggregate_type", "aggregate_id", "content-type"}
}
