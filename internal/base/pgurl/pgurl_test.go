package pgurl

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

var escaped = map[string]string{
	"postgres://me@server:p@ss@h/d":                      "postgres://me%40server:p%40ss@h/d",
	"postgresql://h/d?options=-c a=1 -c b=2&password=x=": "postgresql://h/d?options=-c%20a%3D1%20-c%20b%3D2&password=x%3D",
	"postgres://h?options=-c+search_path%3Ds":            "postgres://h?options=-c%20search_path%3Ds",
	"postgres://h?options=-ca%3D1+--b%3D2+-c+d%3D3":      "postgres://h?options=-ca%3D1%20--b%3D2%20-c%20d%3D3",
	"postgres://h/d?application_name=my app ":            "postgres://h/d?application_name=my%20app",
}

var unchanged = []string{
	"", "host=h password=a@b@c", "postgres://", "postgres://@h", "postgres://u:a?b=c=d@h/d@e", "postgres://u@h?password=a@b",
	"postgres://u:p%40@a:1,[::1]:2/d?password=a+b&options=-c%20TimeZone%3DEtc/GMT+5&",
	"postgres://h?options=-cTimeZone%3DEtc/GMT+5", "postgres://h?options=-c%20a.b%3Dx+-cy%3D1", "postgres://h?password=a+-cb%3D",
	"postgres://h/d?application_name=a sslmode=require", "postgres://h/d?options=-c a=1?sslmode=require",
}

func TestEscape_EncodesOnlyWhatHasOneMeaning(t *testing.T) {
	t.Parallel()
	for raw, want := range escaped {
		if got := Escape(raw); got != want {
			t.Errorf("%s became %s, want %s", raw, got, want)
		}
	}
	for _, raw := range unchanged {
		if got := Escape(raw); got != raw {
			t.Errorf("%s became %s", raw, got)
		}
	}
}

// pgx is the judge: what it could use before means the same afterwards.
func FuzzEscape(f *testing.F) {
	for raw := range escaped {
		f.Add(raw)
	}
	for _, raw := range unchanged {
		f.Add(raw)
	}
	read := func(s string) (hosts, rest string) {
		c, err := pgconn.ParseConfig(s)
		if err != nil {
			return "", ""
		}
		hosts = fmt.Sprint(c.Host, c.Port, c.TLSConfig == nil)
		for _, other := range c.Fallbacks {
			hosts += fmt.Sprint(other.Host, other.Port, other.TLSConfig == nil)
		}
		return hosts, fmt.Sprintf("%q %q %q %q", c.User, c.Password, c.Database, c.RuntimeParams)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		got := Escape(raw)
		hosts, rest := read(raw)
		decoded, _ := url.PathUnescape(raw)
		// A parameter can override the host or port that has the stray @.
		overridden := strings.Count(raw, "@") > 1 && (strings.Contains(decoded, "host") || strings.Contains(decoded, "port"))
		formEncoded := strings.Contains(raw, "options=-c+") || strings.Contains(raw, "options=-") && strings.Contains(raw, "+-")
		if hosts == "" || strings.Contains(hosts, "@") || overridden || formEncoded {
			return
		}
		if newHosts, newRest := read(got); newHosts != hosts || newRest != rest {
			t.Errorf("%q became %q", raw, got)
		}
	})
}
