package capacity

import (
	"fmt"
	"math"
	"strings"
)

// Changes says what the relay does to a row after a service has inserted it.
type Changes struct {
	Claimed bool // It is updated before it is sent.
	Marked  bool // It is updated after it was sent.
	Deleted bool // It goes with a DELETE, and not with its partition.
}

// These are bytes in the binlog for a row of the standard table.
const (
	loggedColumns = 150 // A whole row has these beside its payload and headers.
	minimalUpdate = 60
	minimalDelete = 10
)

// binlog estimates the rows that MySQL and MariaDB log in a day, without and with binlog_row_image=minimal.
func binlog(in Input) []Figure {
	row, rows := in.Size+loggedColumns, in.Rate*day
	copies, minimal, steps := 1.0, 0.0, []string{"insert"}
	// An UPDATE logs the row as it was and as it is.
	if in.Changes.Claimed {
		copies, minimal, steps = copies+2, minimal+minimalUpdate, append(steps, "2 for the claim")
	}
	if in.Changes.Marked {
		copies, minimal, steps = copies+2, minimal+minimalUpdate, append(steps, "2 for the mark")
	}
	if in.Changes.Deleted {
		copies, minimal, steps = copies+1, minimal+minimalDelete, append(steps, "delete")
	}
	whole, reduced := math.Round(rows*row*copies), math.Round(rows*(row+minimal))
	return []Figure{
		{"binlog_bytes_per_day", "binlog a day", whole, Bytes(whole),
			fmt.Sprintf("rows a day × %s × %s (%s)", Bytes(row), Count(copies), strings.Join(steps, ", "))},
		{"minimal_binlog_bytes_per_day", "binlog a day, minimal", reduced, Bytes(reduced),
			fmt.Sprintf("rows a day × (%s + %s), with binlog_row_image=minimal in database.url", Bytes(row), Bytes(minimal))},
	}
}
