package cloudevents

import (
	"bytes"
	"testing"
)

func FuzzDataSurvivesTheEnvelope(f *testing.F) {
	types := []string{"application/json", "Application/JSON", "application/a+json", "text/json", "text/plain; charset=utf-8", "application/avro"}
	for _, data := range []string{"", "null", `"a"`, `{"n": 12345678901234567890.10, "s": "<\u00e9>"}`, `1,"id":"x"`, "\"\xff\""} {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		data = bytes.TrimSpace(data)
		for _, contentType := range types {
			e, err := Parse(Format(map[string]string{"specversion": "1.0", "id": "e1", "datacontenttype": contentType}, data))
			if err != nil || e.ID != "e1" || e.Data == nil || !bytes.Equal(e.Data, data) {
				t.Errorf("%s: got %q, %v", contentType, e, err)
			}
		}
	})
}
