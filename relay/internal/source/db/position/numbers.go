package position

// Numbers says how far an outbox has come whose event ids are row numbers. Its JSON form is permanent, and 0.8.0 drops it.
type Numbers struct {
	// Prefix is a digest of outbox.event_id_prefix, under which alone the numbers are used up.
	Prefix string `json:"prefix"`
	// Published is the highest number that was published, and Payload and Created are checksums of its event.
	Published int64  `json:"published,omitempty"`
	Payload   uint32 `json:"payload,omitempty"`
	Created   uint32 `json:"created,omitempty"`
	// Counted is the highest value that the table's counter was seen to have.
	Counted int64 `json:"counted,omitempty"`
}

// Used is the number below which the counter must not fall. One that a writer has chosen may always have been above it.
func (n Numbers) Used() int64 { return min(n.Published, n.Counted) }

// With returns n with what other adds to it.
func (n Numbers) With(other Numbers) Numbers {
	switch {
	case n.Prefix == "":
		return other
	case n.Prefix != other.Prefix:
		return n
	case other.Published > n.Published:
		n.Published, n.Payload, n.Created = other.Published, other.Payload, other.Created
	}
	n.Counted = max(n.Counted, other.Counted)
	return n
}

// Near reports whether later adds less than an eighth to n, which is not worth a write of its own.
func (n Numbers) Near(later Numbers) bool {
	return later.Published == 0 || n.Prefix == later.Prefix && later.Published-n.Published <= n.Published/8 && later.Used()-n.Used() <= n.Used()/8
}
