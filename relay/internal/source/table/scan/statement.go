package scan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// MaxToken is the length of the longest key that is its own Token.
const MaxToken = 64

// Token stands for a key in a statement. Long keys are hashed, so that the statement fits the smallest packet that a
// server takes, however many keys are blocked.
func Token(key string) []byte {
	if len(key) <= MaxToken {
		return []byte(key)
	}
	sum := sha256.Sum224([]byte(key))
	return sum[:]
}

// keyList caches the SQL lists of the blocked keys and their heads, which stay the same over many reads.
type keyList struct {
	blocked       []event.Blocked
	tokens, heads string
}

// is compares by identity, since the relay makes a new slice after each change.
func (k *keyList) is(blocked []event.Blocked) bool {
	return len(k.blocked) == len(blocked) && (len(blocked) == 0 || &k.blocked[0] == &blocked[0])
}

func (k *keyList) set(ids IDs, blocked []event.Blocked) error {
	var heads []uint64
	for _, b := range blocked {
		if b.Head == "" { // The key waits behind a row that is dated ahead.
			continue
		}
		head, err := ids.Number(b.Head)
		if err != nil {
			return err
		}
		heads = append(heads, head)
	}
	k.blocked, k.heads = blocked, cmp.Or(ids.List(heads), "NULL")
	k.tokens = db.Join(blocked, ",", func(b event.Blocked) string { return fmt.Sprintf("x'%x'", Token(b.Key)) })
	return nil
}

// part is one SELECT of a read. Its filter starts with AND, and leaves out what this relay cannot send now.
type part struct {
	Source
	filter string
	byTime bool // It has the scheduled rows, in the order of their due times.
}

// parts ends with the new rows, unless the relay asks only for heads.
func (r *read) parts() (parts []part) {
	free := r.notBusy() + r.inLanes()
	isHead, isOpen := "FALSE", "TRUE"
	if len(r.fetch.Blocked) > 0 {
		isHead = fmt.Sprintf("%s IN (%s)", r.ID, r.blocked.heads)
		isOpen = fmt.Sprintf("(%[1]s IS NULL OR %[1]s NOT IN (%[2]s))", r.KeyToken, r.blocked.tokens)
	} else if r.fetch.HeadsOnly {
		return nil
	}
	if r.byDueTime {
		parts = append(parts, part{r.Timed, free + and(isOpen) + and(r.Scheduled), true})
		free += " AND NOT " + r.Scheduled
	}
	for _, source := range slices.Concat([]Source{r.Abandoned}, r.Retries) {
		switch {
		case source.Where == "":
		case r.fetch.HeadsOnly:
			parts = append(parts, part{Source: r.byID(source.Where), filter: free + and(isHead)})
		case len(r.fetch.Blocked) > 0:
			parts = append(parts, part{Source: source, filter: free + and("("+isOpen+" OR "+isHead+")")})
		default:
			parts = append(parts, part{Source: source, filter: free})
		}
	}
	if len(r.Retries) == 0 && len(r.fetch.Blocked) > 0 { // A head is due wherever it is, even among skipped rows.
		parts = append(parts, part{Source: r.byID(r.New.Where), filter: free + and(isHead) + and(r.hasFailed())})
	}
	if r.fetch.HeadsOnly {
		return parts
	}
	if r.skips.scheduled { // A skipped row that an operator sends early is no longer scheduled.
		parts = append(parts, part{Source: Source{From: r.Timed.From, Where: r.Timed.Where}, filter: free + and(isOpen)})
	}
	if r.skips.sparse != "" {
		parts = append(parts, part{Source: r.Untimed, filter: and("("+r.skips.sparse+")") + free + and(isOpen)})
	}
	if ahead := r.Ahead; ahead.Where != "" && (!r.NewHasAhead || r.skips.sparse != "") {
		if r.Layout.Lookahead.Crowded || r.NewHasAhead { // A sparse range has many scheduled rows too.
			ahead.Where += and(r.DueSoon)
		}
		parts = append(parts, part{Source: ahead, filter: r.inLanes() + and(isOpen)}) // No busy row is ahead.
	}
	return append(parts, part{Source: r.New, filter: r.skips.where + free + and(isOpen)})
}

func and(condition string) string {
	if condition == "TRUE" {
		return ""
	}
	return " AND " + condition
}

func (r *read) byID(where string) Source {
	return Source{From: r.Name + r.ByID, Where: where, InOrder: true}
}

// hasFailed is the condition that a head's row, or else the relay's memory, shows an attempt.
func (r *read) hasFailed() string {
	var heads []uint64
	for _, b := range r.fetch.Blocked {
		if r.remembered[b.Head].Attempts > 0 {
			n, _ := r.IDs.Number(b.Head) // keyList has parsed it.
			heads = append(heads, n)
		}
	}
	if len(heads) == 0 {
		return r.Retried
	}
	return fmt.Sprintf("(%s OR %s IN (%s))", r.Retried, r.ID, r.IDs.List(heads))
}

// maxRanges is how many ranges of busy rows the optimizer is asked to step over.
const maxRanges = 100

// notBusy names the busy rows as ranges, which an index scan can step over, or as a list if the ranges are many.
func (r *read) notBusy() string {
	var ranges []string
	for first := 0; first < len(r.busy); {
		last := first
		for last+1 < len(r.busy) && r.busy[last+1] == r.busy[last]+1 {
			last++
		}
		if len(ranges) == maxRanges {
			return fmt.Sprintf(" AND %s NOT IN (%s)", r.ID, r.IDs.List(r.busy))
		}
		ranges = append(ranges, fmt.Sprintf(" AND %s NOT BETWEEN %s AND %s", r.ID, r.IDs.Literal(r.busy[first]), r.IDs.Literal(r.busy[last])))
		first = last + 1
	}
	return strings.Join(ranges, "")
}

func (r *read) pageOf(p part) int {
	if p.byTime {
		return r.timedPage
	}
	return r.page
}

// selectFirst asks for columns of a part's first rows.
func (r *read) selectFirst(columns string, p part) string {
	order := r.ID
	if p.byTime {
		order = r.DueTime + ", " + r.ID
	}
	return fmt.Sprintf("SELECT %s FROM %s WHERE %s%s ORDER BY %s LIMIT %d", columns, p.From, p.Where, p.filter, order, r.pageOf(p))
}

// selectEvents asks for the first events of part n. If they must be sorted, it sorts only their ids, so that it neither
// copies nor locks the rows that it leaves out.
func (r *read) selectEvents(n int, p part) string {
	columns, sorted, order := fmt.Sprintf("%d, %s", n, r.Columns), r.ID+" AS postrider_n", "d.postrider_n"
	if p.InOrder {
		return r.selectFirst(columns, p)
	}
	if p.byTime {
		sorted, order = sorted+", "+r.DueTime+" AS postrider_at", "d.postrider_at, "+order
	}
	return fmt.Sprintf("SELECT %s FROM (%s) d %s %s t%s ON t.%s = d.postrider_n WHERE %s ORDER BY %s LIMIT %d",
		columns, r.selectFirst(sorted, p), r.Join, r.Name, r.ByID, r.ID, p.Where, order, r.pageOf(p))
}

// Statements returns the SELECTs of a read when nothing is busy or blocked. Golden files record them.
func (t *Table) Statements(limit int) (selects []string) {
	r := &read{Table: t, page: limit}
	for n, p := range r.parts() {
		selects = append(selects, r.selectEvents(n, p))
	}
	return selects
}
