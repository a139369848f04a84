package fields

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/protect"
)

func paid(r protect.Rule) protect.Rule {
	r.EventType = "Paid"
	return r
}

func drop(eventType string, paths ...string) protect.Rule {
	return protect.Rule{EventType: eventType, Drop: paths}
}

func TestCheck_RefusesRulesThatExposeAProtectedField(t *testing.T) {
	t.Parallel()
	keep := func(paths ...string) protect.Rule { return paid(protect.Rule{Keep: paths}) }
	for name, c := range map[string]struct {
		before, after protect.Rule
		exposed       string
	}{
		"another action":       {paid(protect.Rule{Encrypt: []string{"card"}}), paid(protect.Rule{Hash: []string{"$.card"}}), ""},
		"another case":         {drop("Paid", "card"), drop("paid", "CARD"), ""},
		"the parent":           {drop("Paid", "items[*].note"), drop("Paid", "items"), ""},
		"every element":        {drop("Paid", "phones[2]"), drop("Paid", "phones[*]"), ""},
		"every type":           {drop("Paid, Refunded", "card"), drop("*", "card"), ""},
		"a longer list":        {drop("Paid", "card"), drop("Placed, Paid", "card"), ""},
		"a keep list":          {drop("Paid", "card"), keep("id"), ""},
		"a longer keep list":   {keep("id"), keep("id", "total"), ""},
		"a huge index":         {drop("Paid", "a[2000000000]"), drop("Paid", "a[2000000000]"), ""},
		"a child":              {drop("Paid", "card"), drop("Paid", "card.number"), "Paid$.card"},
		"one element":          {drop("Paid", "items[*].note"), drop("Paid", "items[0].note"), "Paid$.items[*].note"},
		"one type":             {drop("*", "card"), drop("Paid", "card"), "*$.card"},
		"a shorter list":       {drop("Paid, Refunded", "card"), drop("Paid", "card"), "Refunded$.card"},
		"a typing error":       {drop("Paid", "email"), drop("Paid", "emial"), "Paid$.email"},
		"an older version":     {drop("Paid, PaidV2", "card"), drop("Paid", "card"), "PaidV2$.card"},
		"a list that keeps it": {drop("Paid", "card"), keep("id", "card"), "Paid$.card"},
		"no keep list":         {keep("id"), drop("Paid", "card"), "Paid$[*]"},
		"the whole payload":    {paid(protect.Rule{Encrypt: []string{"$"}}), drop("Paid", "card"), "Paid$"},
		"odd names":            {drop("Outer$Inner", `$["a.b $"]`), drop("Paid", "card"), `Outer$Inner$["a.b $"]`},
	} {
		before := &Rules{Rules: []protect.Rule{c.before}}
		require.NoError(t, before.Check(before.Protected()), name)
		after := &Rules{Rules: []protect.Rule{c.after}}
		if c.exposed == "" {
			assert.NoError(t, after.Check(before.Protected()), name)
			continue
		}
		assert.ErrorContains(t, after.Check(before.Protected()), "has protected: "+c.exposed+";", name)
		removed, err := Parse(c.exposed)
		require.NoError(t, err, name)
		after.Removed = []Field{removed}
		assert.NoError(t, after.Check(before.Protected()), name)
	}
}

func TestCheck_RemovedAppliesToItsTypeOrToAll(t *testing.T) {
	t.Parallel()
	protected := (&Rules{Rules: []protect.Rule{drop("Paid, Refunded", "card.number")}}).Protected()
	for text, passes := range map[string]bool{"card.number": true, "$.card.number": true, "Paid$.card.number": false, "card": false} {
		removed, err := Parse(text)
		require.NoError(t, err)
		assert.Equal(t, passes, (&Rules{Removed: []Field{removed}}).Check(protected) == nil, text)
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"Paid$.card", "*$[*]", "a.b[0]", `T$["$."]`, "Paid card", "$"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if field, err := Parse(text); err == nil {
			again, err := Parse(field.String())
			require.NoError(t, err)
			require.Equal(t, field, again)
		}
	})
}
