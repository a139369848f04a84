package capacity

import (
	"cmp"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"

	"github.com/postrider/postrider/relay/internal/text/duration"
)

// A comma is accepted only between thousands, so that "1,5" is an error rather than 15.
const numberPattern = `^((?:[1-9]\d{0,2}(?:[,_ ]\d{3})+|\d*)(?:\.\d+)?(?:e\d+)?) ?`

var (
	ratePattern   = regexp.MustCompile(numberPattern + `(k|m|thousand|million|billion|万|亿)? ?(?:[eqrt]ps|(?:(?:event|row|msg|message)s?)? ?(?:(?:/|per |an? ) ?(.+))?)$`)
	sizePattern   = regexp.MustCompile(numberPattern + `([kmg]i?)?(?:b|bytes?)?$`)
	periodPattern = regexp.MustCompile(numberPattern + `(\pL+)$`)

	multipliers = map[string]float64{"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30,
		"thousand": 1e3, "million": 1e6, "billion": 1e9, "万": 1e4, "亿": 1e8}
	periods = map[string]float64{"sec": 1, "second": 1, "秒": 1, "min": 60, "minute": 60, "hr": 3600, "hour": 3600,
		"day": day, "天": day, "week": 7 * day, "mo": 30 * day, "month": 30 * day, "y": 365 * day, "year": 365 * day}
)

func normalize(s string) string {
	return strings.Join(strings.Fields(strings.ToLower(norm.NFKC.String(s))), " ")
}

// number returns NaN, which fails every range check, for invalid input.
func number(s string) float64 {
	n, err := strconv.ParseFloat(strings.NewReplacer(",", "", "_", "", " ", "").Replace(s), 64)
	if err != nil {
		return math.NaN()
	}
	return n
}

// ParseRate returns events per second for text such as "2000", "2k/s" or "5 million a day".
func ParseRate(s string) (float64, error) {
	if m := ratePattern.FindStringSubmatch(normalize(s)); m != nil {
		per := cmp.Or(m[3], "s")
		if per[0] > '9' {
			per = "1" + per
		}
		seconds, err := ParsePeriod(per)
		if rate := number(m[1]) * multipliers[m[2]] / seconds; err == nil && rate >= 1e-9 && rate <= 1e9 {
			return rate, nil
		}
	}
	return 0, errors.New("use a positive rate such as 2000/s, 50k/min or 5M/day, up to a billion a second")
}

// ParseSize returns bytes for text such as "300", "1k" or "1.2 KiB". Unlike a limit in the configuration, an
// average need not come to whole bytes.
func ParseSize(s string) (float64, error) {
	if m := sizePattern.FindStringSubmatch(normalize(s)); m != nil {
		if size := math.Round(number(m[1]) * multipliers[m[2]]); size <= 1<<30 {
			return size, nil
		}
	}
	return 0, errors.New("use a size such as 300B, 1KB or 1.5KiB, up to 1GiB")
}

// ParsePeriod returns seconds for text such as "168h", "7d" or "3 months".
func ParsePeriod(s string) (float64, error) {
	s = normalize(s)
	if d, err := duration.Parse(s); err == nil && d > 0 {
		return d.Seconds(), nil
	}
	if m := periodPattern.FindStringSubmatch(s); m != nil {
		if n := number(m[1]) * periods[strings.TrimSuffix(m[2], "s")]; n > 0 && n < time.Duration(math.MaxInt64).Seconds() {
			return n, nil
		}
	}
	return 0, errors.New("use a positive duration with a unit, such as 12h, 7d or 3 months")
}

// Count formats a number for reading: 0.25, 2000, 172.8 million.
func Count(n float64) string {
	if n < 1e6 {
		return scaled(n, "")
	}
	return scaled(n/1e6, " million", " billion", " trillion")
}

// Bytes formats a size in powers of ten.
func Bytes(n float64) string { return scaled(n, " B", " kB", " MB", " GB", " TB", " PB") }

func scaled(n float64, units ...string) string {
	for n >= 1000 && len(units) > 1 {
		n, units = n/1000, units[1:]
	}
	if n >= 1000 {
		return strconv.FormatFloat(n, 'f', 0, 64) + units[0]
	}
	return strconv.FormatFloat(n, 'g', 4, 64) + units[0]
}
