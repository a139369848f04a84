package postgres

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// positions in recordColumns.
const (
	atID = iota
	atKind
	atState
	atWait
	atKey
	atEventID
	atAggregateType
	atAggregateID
	atType
	atTopic
	atAttempts
	atCreated
	atHeaders
	atPayload
	atStamp // A claim returns its token here, and a scan the time of a row that meets state.Conditions.Requested.
	atSize
)

// stateAhead is the code of a new row that is dated ahead. The lower ones are new, failed and claimed.
const stateAhead = 3

// decoder turns result rows into records. Values are read as the server sent them, binary or text, without
// reflection: this is the hot path.
type decoder struct {
	tagged    bool  // the event id follows a tag
	claimed   bool  // the rows were just claimed
	scheduled bool  // the rows answer a pgscan.ScheduledQuery
	scans     bool  // rows are claimed later: they come without content, with the size that was estimated
	budget    int64 // bytes of content that are kept; what comes beyond counts as over the limits
	types     *pgtype.Map
	now       time.Time     // the database's clock
	likely    int           // rows that will come, as far as the last read tells
	events    []event.Event // room for those that are to come
	made      int           // how much room was made
}

// records reads all rows. Content beyond the budget is dropped as it comes, so that a column that the
// server could not weigh exactly (a compressed one) costs no memory.
func (d *decoder) records(rows pgx.Rows) (recs []pgscan.Row, marker int64, err error) {
	fields := rows.FieldDescriptions()
	if len(fields) != len(recordColumns) {
		return nil, 0, fmt.Errorf("the server sent %d columns, not %d", len(fields), len(recordColumns))
	}
	var used int64
	recs = make([]pgscan.Row, 0, d.likely)
	for rows.Next() {
		raw := rows.RawValues()
		r := pgscan.Row{ID: number(raw[atID], fields[atID].Format)}
		k := number(raw[atKind], fields[atKind].Format)
		if k == int64(pgscan.KindEnd) {
			marker = r.ID
			continue
		}
		r.Kind = pgscan.Kind(k)
		if raw[atKey] != nil && r.Kind != pgscan.KindOther {
			r.Key = new(string(raw[atKey]))
		}
		state := number(raw[atState], fields[atState].Format)
		r.State = [...]event.State{event.StateNew, event.StateFailed, event.StateSending, stateAhead: event.StateNew}[state]
		if state == stateAhead { // A local time that a change of the clocks skips can be ahead although its instant is not.
			r.Wait = max(time.Duration(number(raw[atWait], fields[atWait].Format)), 1) * time.Microsecond
		}
		if d.scheduled {
			r.Due = time.UnixMicro(number(raw[atWait], fields[atWait].Format)).UTC()
		}
		switch r.Kind {
		case pgscan.KindScheduled, pgscan.KindByDueTime:
			r.Wait = time.Duration(number(raw[atWait], fields[atWait].Format)) * time.Microsecond
		case pgscan.KindDue:
			if err := d.event(&r, raw, fields); err != nil {
				return nil, 0, err
			}
			if used > 0 && used+r.Size > d.budget {
				r.Kind, r.Event = pgscan.KindOverLimit, nil
				break
			}
			used += r.Size
		}
		recs = append(recs, r)
	}
	return recs, marker, rows.Err()
}

func (d *decoder) event(r *pgscan.Row, raw [][]byte, fields []pgconn.FieldDescription) (err error) {
	e := d.room()
	r.Event = e
	e.Row, e.State, e.Key = pgscan.RowID(r.ID), r.State, r.Key
	e.RetryCount = int(number(raw[atAttempts], fields[atAttempts].Format))
	if raw[atWait] != nil && !d.claimed && r.Wait == 0 {
		e.NotBefore = time.UnixMicro(number(raw[atWait], fields[atWait].Format)).UTC()
	}
	texts(raw, &e.ID, &e.AggregateType, &e.AggregateID, &e.Type, &e.Topic)
	if d.tagged {
		e.Tag, e.ID, _ = strings.Cut(e.ID, ":")
	}
	if e.CreatedAt, err = d.instant(raw[atCreated], fields[atCreated]); err != nil {
		return fmt.Errorf("read created_at: %w", err)
	}
	if e.CreatedAt = mapping.CreatedAt(e.CreatedAt); !e.CreatedAt.IsZero() {
		e.Age = max(0, d.now.Sub(e.CreatedAt))
	}
	switch stamp, err := d.instant(raw[atStamp], fields[atStamp]); {
	case err != nil:
		return fmt.Errorf("read the claim or due time: %w", err)
	case d.claimed:
		e.State, e.Claim = event.StateSending, formatClaim(stamp)
	case !stamp.IsZero() && !e.CreatedAt.IsZero():
		e.Delay = stamp.Sub(e.CreatedAt)
	}
	if raw[atPayload] != nil {
		if e.Payload, err = content(raw[atPayload], fields[atPayload]); err != nil {
			return fmt.Errorf("read the payload: %w", err)
		}
	}
	if raw[atHeaders] != nil {
		e.Headers, e.Malformed = event.DecodeHeaders(raw[atHeaders])
	}
	if r.Size = e.Size(); d.scans {
		r.Size = number(raw[atSize], fields[atSize].Format)
	}
	return nil
}

// room gives the place of one event. Many lie side by side, and are not moved once they are there. It is made as it is
// needed: under steady traffic nearly every read finds one or two.
func (d *decoder) room() *event.Event {
	if len(d.events) == 0 {
		d.events = make([]event.Event, max(4, d.made, d.likely-d.made))
		d.made += len(d.events)
	}
	e := &d.events[0]
	d.events = d.events[1:]
	return e
}

// texts copies neighbouring columns with one allocation.
func texts(raw [][]byte, into ...*string) {
	n := 0
	for i := range into {
		n += len(raw[atEventID+i])
	}
	var b strings.Builder
	b.Grow(n)
	for i := range into {
		b.Write(raw[atEventID+i])
	}
	all := b.String()
	for i, s := range into {
		n := len(raw[atEventID+i])
		*s, all = all[:n], all[n:]
	}
}

// number reads an integer of any width; NULL is 0.
func number(raw []byte, format int16) int64 {
	if format == pgtype.TextFormatCode {
		n, _ := strconv.ParseInt(string(raw), 10, 64)
		return n
	}
	switch len(raw) {
	case 2:
		return int64(int16(binary.BigEndian.Uint16(raw)))
	case 4:
		return int64(int32(binary.BigEndian.Uint32(raw)))
	case 8:
		return int64(binary.BigEndian.Uint64(raw))
	}
	return 0
}

// content copies bytes; a bytea in text form is decoded.
func content(raw []byte, f pgconn.FieldDescription) ([]byte, error) {
	if f.DataTypeOID == pgtype.ByteaOID && f.Format == pgtype.TextFormatCode {
		if len(raw) < 2 || raw[0] != '\\' || raw[1] != 'x' {
			return nil, fmt.Errorf("bytea_output is not hex")
		}
		out := make([]byte, hex.DecodedLen(len(raw)-2))
		_, err := hex.Decode(out, raw[2:])
		return out, err
	}
	return append(make([]byte, 0, len(raw)), raw...), nil
}

// postgresEpoch is where binary times count from.
var postgresEpoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// instant reads a time with or without zone, the latter as it stands. NULL and the infinities are the zero
// time.
func (d *decoder) instant(raw []byte, f pgconn.FieldDescription) (time.Time, error) {
	if raw == nil {
		return time.Time{}, nil
	}
	if f.Format == pgtype.BinaryFormatCode && len(raw) == 8 {
		us := int64(binary.BigEndian.Uint64(raw))
		if us == -1<<63 || us == 1<<63-1 {
			return time.Time{}, nil
		}
		return time.Unix(postgresEpoch.Unix()+us/1e6, us%1e6*1e3).UTC(), nil // a Duration spans only 292 years
	}
	if f.DataTypeOID == pgtype.TimestampOID {
		var t pgtype.Timestamp
		if err := d.types.Scan(f.DataTypeOID, f.Format, raw, &t); err != nil || t.InfinityModifier != pgtype.Finite {
			return time.Time{}, err
		}
		return t.Time.UTC(), nil
	}
	var t pgtype.Timestamptz
	if err := d.types.Scan(f.DataTypeOID, f.Format, raw, &t); err != nil || t.InfinityModifier != pgtype.Finite {
		return time.Time{}, err
	}
	return t.Time.UTC(), nil
}

// A claim's token is the exact time that the claim wrote, without zone where the column has none.
const claimLayout = "2006-01-02T15:04:05.000000"

func formatClaim(t time.Time) string { return t.Format(claimLayout) }

func parseClaim(token string) (time.Time, error) {
	return time.ParseInLocation(claimLayout, token, time.UTC)
}
