package event

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// Amount is money in hundredths. It is read from and written as decimal text, in JSON and in SQL, and never passes
// through a float.
type Amount int64

// maxWhole is how many digits stand before the point: those of NUMERIC(12,2).
const maxWhole = 10

var (
	_ json.Marshaler   = Amount(0)
	_ json.Unmarshaler = (*Amount)(nil)
	_ driver.Valuer    = Amount(0)
	_ sql.Scanner      = (*Amount)(nil)
)

// ParseAmount reads 99, 99.9 or 99.90. Signs, exponents and a third decimal are refused.
func ParseAmount(text string) (Amount, error) {
	whole, cents, pointed := strings.Cut(text, ".")
	if !digits(whole) || len(whole) > maxWhole || pointed && !digits(cents) || len(cents) > 2 {
		return 0, fmt.Errorf("amount %.20q is not a decimal number such as 99.90, with at most %d digits before the point and 2 after it",
			text, maxWhole)
	}
	n, err := strconv.ParseInt(whole+(cents + "00")[:2], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read amount: %w", err) // cannot happen: digits alone, and few
	}
	return Amount(n), nil
}

func digits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// String returns the amount with two decimals: 99.90.
func (a Amount) String() string { return fmt.Sprintf("%d.%02d", int64(a)/100, int64(a)%100) }

// Whole returns the amount without its hundredths.
func (a Amount) Whole() int64 { return int64(a) / 100 }

// MarshalJSON writes a string, since many readers turn JSON numbers into floats.
func (a Amount) MarshalJSON() ([]byte, error) { return json.Marshal(a.String()) }

// UnmarshalJSON reads a string or a number, whose digits are taken as they stand.
func (a *Amount) UnmarshalJSON(text []byte) (err error) {
	*a, err = ParseAmount(strings.Trim(string(text), `"`))
	return err
}

// Value gives the database decimal text.
func (a Amount) Value() (driver.Value, error) { return a.String(), nil }

// Scan reads what drivers give for NUMERIC: text.
func (a *Amount) Scan(value any) (err error) {
	switch v := value.(type) {
	case string:
		*a, err = ParseAmount(v)
	case []byte:
		*a, err = ParseAmount(string(v))
	default:
		err = fmt.Errorf("read amount: the driver returned %T, want text", value)
	}
	return err
}
