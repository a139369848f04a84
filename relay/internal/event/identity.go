package event

// Identity tells apart two events whose only id is a row id that came back, as after a failover, a restore or a TRUNCATE. Stores
// compute the tag, a short digest of the row, in SQL, and compare it in each mark. Progress records store the result's hash.
func Identity(eventID, tag string) string {
	if tag == "" {
		return eventID
	}
	return eventID + "\x00" + tag
}

// Identity is that of the event that was read.
func (o *Outcome) Identity() string { return Identity(o.EventID, o.Tag) }

// Identity is that of the event that the row holds now.
func (u UnsettledRow) Identity() string { return Identity(u.EventID, u.Tag) }
