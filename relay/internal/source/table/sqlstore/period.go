package sqlstore

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// CurrentTime reads the database clock.
func (a *Admin) CurrentTime(ctx context.Context) (time.Time, error) {
	rows, err := a.Query(ctx, "SELECT "+a.Now)
	if err != nil {
		return time.Time{}, during("read the database clock", err)
	}
	return rows[0].Time(0), nil
}

// Within returns the condition for the rows of a period. It has no parameters.
func (a *Admin) Within(ctx context.Context, p event.Period) (string, error) {
	c := &a.Columns
	if p.IsZero() {
		return "TRUE", nil
	} else if c.CreatedAt == "" {
		return "", NotMapped(a.Name, "created_at")
	}
	now, err := a.CurrentTime(ctx)
	if err == nil {
		p, err = p.At(now)
	}
	if err != nil {
		return "", err
	}
	condition := "TRUE"
	if since := p.Since.Time; !since.IsZero() {
		recent := a.compare(c.CreatedAt, ">=", since)
		if c.SentAt != "" {
			recent += " OR " + a.compare(c.SentAt, ">=", since)
		} else if c.UpdatedAt != "" { // The relay's mark has set it.
			recent += " OR " + a.compare(c.UpdatedAt, ">=", since) + " AND " + a.is(event.StateSent)
		}
		// Where nothing records the publication, as in log-only mode, a scheduled event's due time stands for it.
		if c.NextRetryAt != "" && (c.SentAt == "" || !a.isPlain()) {
			recent += fmt.Sprintf(" OR %s AND %s AND %s",
				a.compare(c.NextRetryAt, ">=", since), a.compare(c.NextRetryAt, "<", now), a.is(event.StateNew, event.StateSent))
		}
		condition = "(" + recent + ")"
	}
	if until := p.Until.Time; !until.IsZero() {
		condition += " AND " + a.compare(c.CreatedAt, "<", until)
	}
	return condition, nil
}

// compare keeps the time within what FROM_UNIXTIME converts, which would otherwise be NULL and match no row.
func (a *Admin) compare(column, operator string, t time.Time) string {
	micros := max(t.UnixMicro(), 0)
	if a.Engine == "mysql" {
		micros = min(micros, math.MaxInt32*1e6)
	}
	return a.layout().CompareTime(column, operator, micros)
}
