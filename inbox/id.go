package inbox

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/refusal"
)

// ErrNoEventID is what errors.Is finds when a record has no event id where IDSource looks. Repeating
// the call cannot help.
var ErrNoEventID = refusal.New("record has no event id")

// MissingID says what becomes of a record without an event id.
type MissingID string

// What IDSource.ID does when it finds no id.
const (
	// RefuseMissingID, the default, returns ErrNoEventID.
	RefuseMissingID MissingID = "refuse"

	// IDFromPosition makes the id of topic, partition and offset: orders:3:71. It tells redeliveries of one
	// record from one another, and nothing else: an event that its producer wrote twice, or that was copied
	// to another topic and back, has two such ids and is applied twice. A topic that is deleted and made anew counts its
	// offsets from 0 again: its new events have the ids of the old ones and pass for repetitions, until the notes are deleted.
	IDFromPosition MissingID = "from-position"

	// PassMissingID returns no id and no error: the caller handles the record without a fence, and the
	// handler must stand repetitions.
	PassMissingID MissingID = "pass"
)

// IDSource says where a record carries its event id. The zero value looks in the headers event_id, id
// and ce_id, then at eventId in the JSON value, and refuses a record that has none of them.
type IDSource struct {
	// Headers are looked at in this order; one without a value counts as absent, and of several with one
	// name the last is taken. Nil: event_id (Postrider's), id (Debezium's), ce_id (CloudEvents'). Empty and
	// not nil: none.
	Headers []string

	// Path is looked at last: names separated by dots that lead to a text or a number in the JSON value, such
	// as "eventId" or "meta.id". A number is taken as it is written, whatever its size. Of a name that stands
	// twice in one object the first counts. Empty: eventId; "-": the value is not looked at.
	Path string

	// Missing says what becomes of a record that has no id. Defaults to RefuseMissingID.
	Missing MissingID
}

// Err reports what is wrong with the fields, nil when nothing is.
func (s IDSource) Err() error {
	var errs []error
	switch s.Missing {
	case "", RefuseMissingID, IDFromPosition, PassMissingID:
	default:
		errs = append(errs, fmt.Errorf("IDSource.Missing: %q is not one of %s, %s, %s", s.Missing, RefuseMissingID, IDFromPosition, PassMissingID))
	}
	if err := checkPath(s.Path); err != nil {
		errs = append(errs, fmt.Errorf("IDSource.Path: %w", err))
	}
	return errors.Join(errs...)
}

// ID returns the record's event id. Its own EventID is not looked at. Without an id it does what Missing
// says: the error is ErrNoEventID, which names where was looked and where the record stands.
func (s IDSource) ID(r Record) (string, error) {
	headers, path := s.Headers, s.Path
	if headers == nil {
		headers = []string{"event_id", "id", "ce_id"}
	}
	if path == "" {
		path = "eventId"
	}
	for _, name := range headers {
		if id, found := r.header(name); found {
			return id, nil
		}
	}
	reason := ""
	if path != "-" {
		id, err := textAt(r.Value, path)
		if err == nil && id != "" {
			return id, nil
		}
		if err != nil {
			reason = ": " + path + " in the value " + err.Error()
		}
	}
	switch s.Missing {
	case IDFromPosition:
		return positionID(r), nil
	case PassMissingID:
		return "", nil
	}
	return "", fmt.Errorf("%w: %s has none in %s%s", ErrNoEventID, r.place(), places(headers, path), reason)
}

// maxPositionID is the limit of the product's own column.
const maxPositionID = 255

func positionID(r Record) string {
	id := fmt.Sprintf("%s:%d:%d", r.Topic, r.Partition, r.Offset)
	if utf8.RuneCountInString(id) > maxPositionID {
		return hash(id)
	}
	return id
}

// places lists where was looked.
func places(headers []string, path string) string {
	var all []string
	if len(headers) > 0 {
		all = append(all, "the headers "+strings.Join(headers, ", "))
	}
	if path != "-" {
		all = append(all, path+" of the JSON value")
	}
	if len(all) == 0 {
		return "any location, because IDSource specifies none"
	}
	return strings.Join(all, " or ")
}
