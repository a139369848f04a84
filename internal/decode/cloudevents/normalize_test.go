package cloudevents

import "testing"

// spellings are an attribute, its value and what is published; nothing if it is rejected.
var spellings = [][3]string{
	{"time", "2026-01-02T03:04:05.50+08:00", "2026-01-02T03:04:05.50+08:00"},
	{"time", "2026-01-02T03:04:05,5Z", "2026-01-02T03:04:05.5Z"},
	{"time", "2026-01-02T3:04:05Z", "2026-01-02T03:04:05Z"},
	{"time", "2026-01-02T03:04:05.1234567890Z", "2026-01-02T03:04:05.123456789Z"},
	{"time", "2026-01-02T23:00:00+19:00", "2026-01-02T04:00:00Z"},
	{"time", "9999-12-31T23:00:00-19:00", ""},
	{"source", "/orders[1]", "/orders%5B1%5D"},
	{"source", "https://[::1]:80/é%20?a[0]=1", "https://[::1]:80/é%20?a[0]=1"},
	{"source", "urn:a[1]", "urn:a[1]"},
	{"dataschema", "urn:100%\u00a0#a#b", "urn:100%25%C2%A0#a%23b"},
	{"source", "urn:", ""},
	{"source", "https://", ""},
	{"source", "https://a]/", ""},
	{"subject", "a[1],5", "a[1],5"},
}

func TestAttributesThatJavaRejectsAreNormalizedOrRefused(t *testing.T) {
	for _, c := range spellings {
		got := ""
		if Check(c[0], c[1]) == nil {
			got, _ = Normalize(c[0], c[1])
		}
		if got != c[2] {
			t.Errorf("%s %q: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func FuzzNormalize(f *testing.F) {
	for _, c := range spellings {
		f.Add(c[0], c[1])
	}
	f.Fuzz(func(t *testing.T, name, value string) {
		got, err := Normalize(name, value)
		if again, _ := Normalize(name, got); Check(name, value) == nil && err == nil && (Check(name, got) != nil || again != got) {
			t.Errorf("%s %q became %q, which is not final", name, value, got)
		}
	})
}
