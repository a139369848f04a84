package pgwal

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

const maxCachedOffsets = 1 << 16

// timeParser reads one timestamp column. NULL and the infinities are the zero time.
type timeParser struct {
	log     *walLog
	zone    string
	oid     uint32
	plan    pgtype.ScanPlan
	wall    pgtype.Timestamp
	instant pgtype.Timestamptz
	offsets map[int64]time.Duration // by wall-clock hour
}

func newTimeParser(l *walLog, zone string, oid uint32) *timeParser {
	p := &timeParser{log: l, zone: zone, oid: oid, offsets: map[int64]time.Duration{}}
	if oid == pgtype.TimestampOID {
		p.plan = pgtype.NewMap().PlanScan(oid, pgtype.TextFormatCode, &p.wall)
	} else {
		p.plan = pgtype.NewMap().PlanScan(pgtype.TimestamptzOID, pgtype.TextFormatCode, &p.instant)
	}
	return p
}

func (p *timeParser) parse(ctx context.Context, raw []byte) (time.Time, error) {
	if raw == nil {
		return time.Time{}, nil
	}
	if p.oid == pgtype.TimestamptzOID {
		err := p.plan.Scan(raw, &p.instant)
		return p.instant.Time.UTC(), err
	}
	switch p.oid {
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID:
		return mapping.EpochTime(string(raw)), nil
	case pgtype.DateOID:
		day, err := time.Parse(time.DateOnly, string(raw))
		if err != nil { // infinite, or BC
			return time.Time{}, nil
		}
		return p.inZone(ctx, day)
	case pgtype.TimestampOID:
	default:
		t, local := mapping.ParseTime(strings.TrimRight(string(raw), " "))
		if t = t.Round(time.Microsecond); local {
			return p.inZone(ctx, t)
		}
		return t, nil
	}
	if err := p.plan.Scan(raw, &p.wall); err != nil || p.wall.InfinityModifier != pgtype.Finite {
		return time.Time{}, err
	}
	return p.inZone(ctx, p.wall.Time)
}

// inZone asks the server, whose zone names and rules for ambiguous times differ from Go's.
func (p *timeParser) inZone(ctx context.Context, wall time.Time) (time.Time, error) {
	first := wall.Truncate(time.Hour)
	if offset, ok := p.offsets[first.Unix()]; ok {
		return wall.Add(offset), nil
	}
	last := first.Add(time.Hour - time.Microsecond)
	var exact, from, to time.Time
	err := p.log.query(ctx, "SELECT timezone($1::text, $2::timestamp), timezone($1::text, $3::timestamp), timezone($1::text, $4::timestamp)",
		[]any{p.zone, wall, first, last}, &exact, &from, &to)
	if offset := from.Sub(first); err == nil && offset == to.Sub(last) {
		if len(p.offsets) == maxCachedOffsets {
			clear(p.offsets)
		}
		p.offsets[first.Unix()] = offset
	}
	return exact.UTC(), err
}
