package relay

import "time"

// logRevived tells of events that a relay gave up which did not know that they had been sent: a person who was
// told that they are dead need not act any more.
func (w *owner) logRevived(outs []Outcome) {
	const most = 20 // lines
	n := 0
	for i := range outs {
		if outs[i].From != StateDead {
			continue
		}
		if n++; n <= most {
			r := &outs[i].Receipt
			w.log.Warn("event marked SENT: it was published, but a previous owner of its lane had marked it DEAD",
				"event_id", outs[i].EventID, "topic", r.Topic, "partition", r.Partition, "offset", r.Offset)
		}
	}
	if n > most {
		w.log.Warn("more published events changed from DEAD to SENT", "events", n-most)
	}
}

// logRecovered names rows that a takeover marked without publishing: an operator may have just reset one to resend it.
func (w *owner) logRecovered(lane int32, outs []Outcome, rejected map[RowID]rejection) {
	const most = 20
	var ids []string
	for i := range outs {
		if len(ids) < most && rejected[outs[i].Row].err == nil {
			ids = append(ids, outs[i].EventID)
		}
	}
	if len(ids) > 0 {
		w.log.Info("already published events marked SENT from saved progress", "lane", lane, "events", len(outs)-len(rejected),
			"event_ids", ids, "hint", "if you had reset one of these rows to resend it, reset it again")
	}
}

// lasted is for a line of the log: how long something took, when it is long enough to be of interest.
func lasted(began time.Time) []any {
	const least = 10 * time.Millisecond
	took := time.Since(began)
	if took < least {
		return nil
	}
	return []any{"took", took.Round(time.Millisecond).String()}
}
