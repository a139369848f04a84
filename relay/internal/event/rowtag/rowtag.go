// Package rowtag tells apart two events whose only id is a row id that came back, as after a failover, a restore or a
// TRUNCATE. Stores compute a tag, a short digest of the row, in SQL, and compare it in each mark.
package rowtag

// Join returns what identifies an event. Its hash is stored in progress records.
func Join(eventID, tag string) string {
	if tag == "" {
		return eventID
	}
	return eventID + "\x00" + tag
}
