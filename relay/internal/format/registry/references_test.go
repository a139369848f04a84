package registry

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
)

// holder returns a record whose only field, v, has the type that a subject defines.
func holder(name, inner, subject string) sr.Schema {
	return sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":%q,"fields":[{"name":"v","type":%q}]}`, name, inner),
		References: []sr.SchemaReference{{Name: inner, Subject: subject, Version: 1}}}
}

func money(fields string) sr.Schema {
	return sr.Schema{Schema: strings.Trim(records("Money "+fields).Schema, "[]")}
}

func TestAReferenceTakesItsParentsContext(t *testing.T) {
	const document, inShop, inDefault = `{"v":{"v":{"net":2,"tax":1}}}`, "\x04\x02", "\x02\x04"
	for _, c := range []struct{ path, subject, line, want string }{
		{"", ":.shop:s", "line", inShop},
		{"", ":.shop:s", ":.shop:line", inShop},
		{"", ":.other:s", ":.shop:line", inShop},
		{"", "s", ":.shop:line", inShop},
		{"/contexts/.shop", "s", "line", inShop},
		{"", "s", "line", inDefault},
		{"", "a:b:s", "line", inDefault},
	} {
		t.Run(c.path+c.subject+" to "+c.line, func(t *testing.T) {
			r := newRig(t)
			for context, fields := range map[string]string{"": "tax net", ":.shop:": "net tax"} {
				r.add(context+"money", money(fields))
				r.add(context+"line", holder("Line", "Money", "money"))
			}
			r.cfg.SchemaRegistry.URL += c.path
			r.restart()
			frame, to := r.add(c.subject, holder("Order", "Line", c.line)), Target{Subject: c.subject}
			require.Equal(t, frame+c.want, valueOrFailure(r.Encode(to, []byte(document))))
			r.restart()
			for _, data := range []string{inShop, inDefault} {
				err := r.Compare(to, []byte(frame+data), []byte(document))
				require.Equal(t, data == c.want, err == nil, "found by its id: %v", err)
			}
		})
	}
}

func TestAReferenceTakesTheContextInWhichTheRegistryFoundItsParent(t *testing.T) {
	r := newRig(t)
	r.add("money", money("tax net"))
	r.add(":.shop:money", money("net tax"))
	r.latestAnswer.Store(new(fmt.Sprintf(`{"subject":":.shop:s","id":2,"version":1,"schema":%q,
		"references":[{"name":"Money","subject":"money","version":1}]}`, holder("Order", "Money", "").Schema)))
	require.Equal(t, "\x04\x02", r.event("", `{"v":{"net":2,"tax":1}}`)[headerSize:])
}

func TestAJSONSchemaReferenceTakesItsParentsContext(t *testing.T) {
	r := newRig(t)
	r.add("n", sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"string"}`})
	r.add(":.shop:n", sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"integer"}`})
	frame := r.add(":.shop:s", sr.Schema{Type: sr.TypeJSON, Schema: `{"$ref":"n.json"}`,
		References: []sr.SchemaReference{{Name: "n.json", Subject: "n", Version: 1}}})
	to := Target{Subject: ":.shop:s", Kind: sr.TypeJSON}
	require.Equal(t, frame+"1", valueOrFailure(r.Encode(to, []byte(`1`))))
	require.Contains(t, valueOrFailure(r.Encode(to, []byte(`"a"`))), "does not fit")
}

func TestEachContextHasItsOwnIDs(t *testing.T) {
	r := newRig(t)
	r.fake.SeedSchema("s", 1, 1, money("tax net"))
	r.fake.SeedSchema(":.shop:s", 1, 1, money("net tax"))
	document, values := []byte(`{"net":2,"tax":1}`), map[Target][]byte{{Subject: "s"}: nil, {Subject: ":.shop:s"}: nil}
	for to := range values {
		values[to], _ = r.Encode(to, document)
	}
	for range 2 {
		for to, value := range values {
			require.NoError(t, r.Compare(to, value, document))
		}
		r.restart()
	}
}

func TestAFailureNamesTheReferencedSubject(t *testing.T) {
	for status, want := range map[int]string{
		http.StatusNotFound:  `subject ":.shop:s" refers to version 1 of subject ":.shop:money", which is not registered`,
		http.StatusForbidden: `subject ":.shop:money": HTTP 403`,
	} {
		r := newRig(t)
		r.add(":.shop:money", money("net"))
		r.add(":.shop:line", holder("Line", "Money", "money"))
		r.add(":.shop:s", holder("Order", "Line", "line"))
		r.fake.Intercept(func(w http.ResponseWriter, req *http.Request) bool {
			refused := strings.Contains(req.URL.Path, "money")
			if refused {
				http.Error(w, fmt.Sprintf(`{"error_code":%d01}`, status), status)
			}
			return refused
		})
		require.Contains(t, valueOrFailure(r.Encode(Target{Subject: ":.shop:s"}, []byte(`{}`))), want)
	}
}
