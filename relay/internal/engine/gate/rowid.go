package gate

import (
	"cmp"
	"strings"
)

// RowID names a row. Decimal integers give the order of a key's rows. Other ids are only compared for equality.
type RowID string

// CompareRows orders decimal row ids of any size.
func CompareRows[ID ~string](a, b ID) int {
	negativeA, negativeB := strings.HasPrefix(string(a), "-"), strings.HasPrefix(string(b), "-")
	switch {
	case negativeA && negativeB:
		a, b = b, a
	case negativeA:
		return -1
	case negativeB:
		return 1
	}
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// olderOf returns the older of two rows of a key. Read order does not tell, because a transaction that commits late
// adds a row after later ones were read. If the ids are not numeric it returns a: their stores find NEW rows by state,
// wherever they are.
func olderOf(a, b RowID) RowID {
	if numeric(a) && numeric(b) && CompareRows(b, a) < 0 {
		return b
	}
	return a
}

// numeric reports whether a row id is a decimal integer.
func numeric(row RowID) bool {
	digits := strings.TrimPrefix(string(row), "-")
	for _, c := range []byte(digits) {
		if c < '0' || c > '9' {
			return false
		}
	}
	return digits != ""
}
