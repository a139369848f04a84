package inbox

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestIDSource_ID(t *testing.T) {
	t.Parallel()
	headers := func(pairs ...string) (all []Header) {
		for i := 0; i < len(pairs); i += 2 {
			all = append(all, Header{pairs[i], []byte(pairs[i+1])})
		}
		return all
	}
	value := func(text string) Record {
		return Record{Topic: "orders", Partition: 3, Offset: 71, Value: []byte(text)}
	}
	for _, c := range []struct {
		name   string
		source IDSource
		record Record
		want   string
		says   string // of the error; "": none
	}{
		{"our header first", IDSource{}, Record{Headers: headers("ce_id", "c", "id", "d", "event_id", "p"), Value: []byte(`{"eventId":"v"}`)}, "p", ""},
		{"then Debezium's", IDSource{}, Record{Headers: headers("ce_id", "c", "id", "d")}, "d", ""},
		{"then CloudEvents'", IDSource{}, Record{Headers: headers("ce_id", "c")}, "c", ""},
		{"the last of one name", IDSource{}, Record{Headers: headers("id", "1", "id", "2")}, "2", ""},
		{"an empty one is absent", IDSource{}, Record{Headers: headers("event_id", "", "id", "d")}, "d", ""},
		{"names have a case", IDSource{}, Record{Headers: headers("Event_Id", "x"), Value: []byte(`{"eventId":"v"}`)}, "v", ""},
		{"the value", IDSource{}, value(` { "a" : [ { "eventId" : "no" } ] , "eventId" : "v" , "eventId":"w"} `), "v", ""},
		{"a number as it is written", IDSource{}, value(`{"eventId":12345678901234567890.10}`), "12345678901234567890.10", ""},
		{"escapes", IDSource{}, value(`{"event\u0049d":"a\/\u00e9\ud83d\ude00"}`), "a/é😀", ""},
		{"own headers", IDSource{Headers: []string{"x-msg"}}, Record{Headers: headers("event_id", "e", "x-msg", "m")}, "m", ""},
		{"no headers", IDSource{Headers: []string{}}, Record{Headers: headers("event_id", "e"), Value: []byte(`{"eventId":"v"}`)}, "v", ""},
		{"a path", IDSource{Path: "meta.id"}, value(`{"id":"x","meta":{"k":{},"id":"m"}}`), "m", ""},
		{"before the text breaks off", IDSource{}, value(`{"eventId":"v","rest":`), "v", ""},

		{"nowhere", IDSource{}, value(`{"id":1}`), "", "the record at orders/3 offset 71 has none in the headers event_id, id, ce_id or eventId of the JSON value"},
		{"a tombstone", IDSource{Path: "meta.id"}, Record{}, "", "the record has none in the headers event_id, id, ce_id or meta.id of the JSON value"},
		{"not looked for", IDSource{Headers: []string{}, Path: "-"}, value(`{"eventId":"v"}`), "", "IDSource specifies none"},
		{"null", IDSource{}, value(`{"eventId":null}`), "", "has none"},
		{"an object", IDSource{}, value(`{"eventId":{"secret":1}}`), "", "eventId in the value is neither a string nor a number"},
		{"a word", IDSource{}, value(`{"eventId":nul}`), "", "is neither a string nor a number"},
		{"no end", IDSource{}, value(`{"eventId":"secret`), "", "is unterminated"},
		{"half a pair", IDSource{}, value(`{"eventId":"\ud800"}`), "", "unpaired surrogate"},
		{"not UTF-8", IDSource{}, value("{\"eventId\":\"\xff\"}"), "", "not UTF-8"},
		{"no JSON", IDSource{}, value("\x00\x00\x00\x00\x07avro"), "", "has none"},

		{"from the position", IDSource{Missing: IDFromPosition}, value(`{}`), "orders:3:71", ""},
		{"an id comes before the position", IDSource{Missing: IDFromPosition}, value(`{"eventId":"v"}`), "v", ""},
		{"passed", IDSource{Missing: PassMissingID}, value(`{}`), "", ""},
	} {
		got, err := c.source.ID(c.record)
		switch {
		case got != c.want || (err != nil) != (c.says != ""):
			t.Errorf("%s: %q, %v", c.name, got, err)
		case err != nil && (!errors.Is(err, ErrNoEventID) || !strings.Contains(err.Error(), c.says) || strings.Contains(err.Error(), "secret") || !Refused(err)):
			t.Errorf("%s: %v", c.name, err)
		}
	}
	long := Record{Topic: strings.Repeat("t", 249), Partition: 1, Offset: 1 << 40}
	first, _ := IDSource{Missing: IDFromPosition}.ID(long)
	long.Offset++
	second, _ := IDSource{Missing: IDFromPosition}.ID(long)
	if first == second || checkText(first, 255) != nil || checkText(second, 255) != nil {
		t.Errorf("%q, %q", first, second)
	}
	err := IDSource{Path: "a..b", Missing: "guess"}.Err()
	if err == nil || !strings.Contains(err.Error(), "empty name") || !strings.Contains(err.Error(), `"guess"`) {
		t.Error(err)
	}
	if err := (IDSource{Path: "meta.id", Missing: PassMissingID}).Err(); err != nil {
		t.Error(err)
	}
}

func TestKeyText(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, key := range []string{"", "o-71", strings.Repeat("é", 191), strings.Repeat("é", 192), "a\x00b", "\xff", "sha256:x", hash("\xff")} {
		text := KeyText([]byte(key))
		if seen[text] || !utf8.ValidString(text) || utf8.RuneCountInString(text) > 191 {
			t.Errorf("%q: %q", key, text)
		}
		seen[text] = true
	}
	if !seen["o-71"] || !seen[""] {
		t.Error("text is not kept")
	}
}

// FuzzTextAt compares with encoding/json where the value is JSON, and wants no panic where it is not.
func FuzzTextAt(f *testing.F) {
	for _, text := range []string{`{"a":{"b":"x"}}`, `{"a":[1,{"a":2}],"a":{"b":-1e5}}`, `{"\u0061":{"b":"\n"}}`, `{"a":{"b":`, `[{"a":1}]`, "{\"a\"\t:\r\n{ }}"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := textAt(text, "a.b")
		if !json.Valid(text) {
			return
		}
		want, isText := firstAt(t, text, "a", "b")
		switch {
		case err != nil && isText && !strings.ContainsRune(want, utf8.RuneError):
			t.Errorf("%q: %v", text, err)
		case err == nil && got != want:
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	})
}

// firstAt decodes the whole: the first member of each name, read by encoding/json.
func firstAt(t *testing.T, text []byte, names ...string) (value string, isText bool) {
	t.Helper()
	raw := json.RawMessage(text)
	for _, name := range names {
		dec := json.NewDecoder(strings.NewReader(string(raw)))
		if opening, err := dec.Token(); err != nil || opening != json.Delim('{') {
			return "", false
		}
		found := false
		for dec.More() && !found {
			key, err := dec.Token()
			if err != nil {
				t.Fatal(err)
			}
			found = key == name
			if err := dec.Decode(&raw); err != nil {
				t.Fatal(err)
			}
		}
		if !found {
			return "", false
		}
	}
	if raw[0] == '"' {
		if err := json.Unmarshal(raw, &value); err != nil {
			t.Fatal(err)
		}
		return value, true
	}
	if raw[0] == '-' || '0' <= raw[0] && raw[0] <= '9' {
		return string(raw), true
	}
	return "", false
}
