package consumer

import (
	"context"
	"database/sql"
	"slices"
)

type decrypter func(eventID string, payload []byte) ([]byte, error)

// wrap decrypts inside the handler call, so that duplicates need no key and nothing else sees plaintext.
func (d decrypter) wrap(o *Options) {
	if next := o.Handler; next != nil {
		o.Handler = func(ctx context.Context, tx *sql.Tx, e Event) error {
			if err := d.decrypt(&e); err != nil {
				return err
			}
			return next(ctx, tx, e)
		}
	}
	if next := o.StatementHandler; next != nil {
		o.StatementHandler = func(ctx context.Context, e Event) ([]Statement, error) {
			if err := d.decrypt(&e); err != nil {
				return nil, err
			}
			return next(ctx, e)
		}
	}
	if next := o.BatchHandler; next != nil {
		o.BatchHandler = func(ctx context.Context, tx *sql.Tx, events []Event) error {
			events = slices.Clone(events)
			for i := range events {
				if err := d.decrypt(&events[i]); err != nil {
					return err
				}
			}
			return next(ctx, tx, events)
		}
	}
}

func (d decrypter) decrypt(e *Event) error {
	if e.Payload == nil {
		return nil
	}
	// An id from a JSON header keeps its quotes, because inboxes hold it so. Fields are encrypted for the id inside.
	id, isJSON := headerText([]byte(e.ID))
	plain, err := d(id, e.Payload)
	if err != nil && isJSON {
		plain, err = d(e.ID, e.Payload)
	}
	if err != nil {
		return &classed{class: ClassUndecodable, err: err}
	}
	e.Payload = plain
	return nil
}
