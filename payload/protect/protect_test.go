package protect_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/protect"
)

// Computed with Python's hmac and cryptography from the keys in testdata.
const (
	hashOf42       = `"7df989924b2ebf8832c80802d1213a8a21a062a23877f0718effe501daee1703"`
	encryptedPhone = `{"$encrypted":"AQAAAAHK1ejy7v9DGNCK19weDx63Esnqsg1t5E+7Mg=="}` // "555-0100" in event e-1
)

func loadKeys(t testing.TB, file string) *protect.EncryptionKeys {
	t.Helper()
	keys, err := protect.LoadEncryptionKeys(file)
	require.NoError(t, err)
	return keys
}

// protector builds a rule for type T from text such as "drop a mask b.c".
func protector(t testing.TB, keys *protect.EncryptionKeys, text string) *protect.Protector {
	t.Helper()
	r := protect.Rule{EventType: "T"}
	lists := map[string]*[]string{"keep": &r.Keep, "drop": &r.Drop, "mask": &r.Mask, "hash": &r.Hash, "encrypt": &r.Encrypt}
	for words := strings.Fields(text); len(words) > 0; words = words[2:] {
		*lists[words[0]] = append(*lists[words[0]], words[1])
	}
	hashKey, err := protect.LoadHashKey("testdata/hash.json")
	require.NoError(t, err)
	p, err := protect.New(protect.Options{Rules: []protect.Rule{r}, EncryptionKeys: keys, HashKey: hashKey})
	require.NoError(t, err)
	return p
}

func apply(t testing.TB, p *protect.Protector, payload string) string {
	t.Helper()
	out, err := p.Apply("e-1", "T", []byte(payload))
	require.NoError(t, err)
	return string(out)
}

func TestApply_RewritesOnlySelectedFields(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	for name, c := range map[string]struct{ rules, in, want string }{
		"bytes kept":        {"mask a", "\ufeff { \"z\" : 1.10e+400 ,\n\"a\":\t7, \"s\":\"\\u00e9<\" }\n", "\ufeff { \"z\" : 1.10e+400 ,\n\"a\":\t\"***\", \"s\":\"\\u00e9<\" }\n"},
		"drop first, last":  {"drop a drop c", `{"a": 1, "b": 2, "c": null}`, `{"b": 2}`},
		"drop all":          {"drop *", `{"a":1,"b":{}}`, `{}`},
		"drop element":      {"drop [1]", `[1,2,3]`, `[1,3]`},
		"duplicate, escape": {"mask a", `{"a":1,"\u0061":2,"a":[3]}`, `{"a":"***","\u0061":"***","a":"***"}`},
		"missing and null":  {"mask a.b hash c encrypt d mask e", `{"a":null,"c":null,"d":null}`, `{"a":null,"c":null,"d":null}`},
		"quoted name":       {`mask $["a.b"] mask $["*"]`, `{"a.b":1,"a":{"b":2},"*":3}`, `{"a.b":"***","a":{"b":2},"*":"***"}`},
		"keep":              {"keep a keep l[*].x", `{"z":0,"a":{"b":1},"l":[{"x":1,"y":2},{"y":3}]}`, `{"a":{"b":1},"l":[{"x":1},{}]}`},
		"keep with others":  {"keep a drop a.b mask c", `{"a":{"b":1,"x":2},"c":3}`, `{"a":{"x":2}}`},
		"strongest action":  {"encrypt * mask a drop b", `{"a":1,"b":2}`, `{"a":"***"}`},
		"hash":              {"hash *", `[42,"42","\u00342"]`, "[" + hashOf42 + "," + hashOf42 + "," + hashOf42 + "]"},
		"encrypt":           {"encrypt $", `"555-0100"`, encryptedPhone},
	} {
		require.Equal(t, c.want, apply(t, protector(t, keys, c.rules), c.in), name)
	}
}

func TestApply_FailsClosed(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	for _, c := range []struct{ rules, in, want string }{
		{"mask a", ``, "not valid"},
		{"mask a", `a=secret`, "not valid"},
		{"mask a", `{} {"a":"secret"}`, "not valid"},
		{"mask a", "{\"a\xff\":\"secret\"}", "not valid"},
		{"mask a", `"{\"a\":\"secret\"}"`, "$ is not an object"},
		{"mask *.b", `{"secret":[{"b":1}]}`, "$[*] is an array"},
		{"drop a[0]", `{"a":{"0":"secret"}}`, "$.a is an object"},
		{"keep a.b", `{"a":"secret"}`, "$.a is not an object"},
		{"drop a.b", `{"a":` + encryptedPhone + `}`, "already encrypted"},
		{"hash a", `{"a":["secret"]}`, "cannot hash $.a"},
		{"mask a", strings.Repeat("[", 129), "128 levels"},
		{"mask a", strings.Repeat(" ", 8<<20+1), "8 MiB"},
		{"encrypt $", `"` + strings.Repeat("x", 6<<20) + `"`, "protected payload"},
	} {
		out, err := protector(t, keys, c.rules).Apply("e-1", "T", []byte(c.in))
		require.ErrorContains(t, err, c.want)
		require.NotContains(t, err.Error(), "secret")
		require.Nil(t, out)
	}
	p := protector(t, keys, "encrypt a")
	_, err := p.Apply("", "T", []byte(`{"a":1}`))
	require.ErrorContains(t, err, "no id")
	_, err = p.Apply("e-1", "", []byte(`{"a":1}`))
	require.ErrorContains(t, err, "no type")
}

func TestApply_PassesTombstonesAndOtherTypes(t *testing.T) {
	t.Parallel()
	for eventType, payload := range map[string][]byte{"T": nil, "Other": {0xff}} {
		out, err := protector(t, nil, "mask a").Apply("e-1", eventType, payload)
		require.NoError(t, err)
		require.Equal(t, payload, out)
	}
}

func TestApply_HidesFieldsInAnyCase(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rules, in, want string }{
		{"drop password", `{"Password":1,"password":2,"PASSWORD":3,"a":4}`, `{"a":4}`},
		{"mask user.émail mask User.name", `{"User":{"Émail":1,"name":2}}`, `{"User":{"Émail":"***","name":"***"}}`},
		{"keep id", `{"id":1,"ID":2}`, `{"id":1}`},
		{"keep * keep id drop ID", `{"id":1,"ID":2,"Id":3}`, `{"id":1}`},
		{"mask name drop Name", `{"name":1,"Name":2}`, `{"name":"***"}`},
		{"keep User drop user.pin", `{"User":{"pin":1,"a":2}}`, `{"User":{"a":2}}`},
	} {
		assert.Equal(t, c.want, apply(t, protector(t, nil, c.rules), c.in), c.rules)
	}
}

func TestApply_SelectsRulesByTypeAsMeant(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		rule, event string
		applies     bool
	}{
		{"OrderPaid", "orderPaid", true}, {"OrderPaid", "OrderPaid   ", true}, {"OrderPaid", "OrderPaidOut", false},
		{"OrderCreated, OrderPaid", "OrderPaid", true}, {"Created|Paid", "Created", true}, {"Created;Paid", "Paid", true},
		{"OrderCreated OrderPaid", "OrderPaid", true}, {"Created，Paid", "Paid", true}, {`["Created", 'Paid']`, "Paid", true},
		{"Shop.Paid, Shop, Version=1.0", "Shop.Paid, Shop, Version=1.0", true}, {"Order Paid", "Order", false},
		{"Ｐａｉｄ", "Paid", true}, {"Paid.", "Paid", true},
		{"OTHER", "Other", false}, // has a rule of its own
	} {
		p, err := protect.New(protect.Options{Rules: []protect.Rule{
			{EventType: c.rule, Drop: []string{"a"}}, {EventType: "Other", Drop: []string{"b"}},
		}})
		require.NoError(t, err)
		out, err := p.Apply("e-1", c.event, []byte(`{"a":1}`))
		require.NoError(t, err)
		assert.Equal(t, c.applies, string(out) == "{}", "%+v", c)
	}
}

func TestKeyFilesHaveASizeLimit(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "dump.sql")
	require.NoError(t, os.WriteFile(file, make([]byte, 9<<20), 0o600))
	_, err := protect.LoadEncryptionKeys(file)
	require.ErrorContains(t, err, "larger than 8 MiB")
}

func TestNew_RejectsUnusableRules(t *testing.T) {
	t.Parallel()
	a := []string{"a"}
	for want, rule := range map[string]protect.Rule{
		`type ""`:            {Mask: a},
		`type "Order*"`:      {EventType: "Order*", Mask: a},
		"no fields":          {EventType: "T"},
		`path "$..a"`:        {EventType: "T", Mask: []string{"$..a"}},
		`path ""`:            {EventType: "T", Keep: []string{""}},
		"whole payload":      {EventType: "T", Drop: []string{"$"}},
		"no encryption keys": {EventType: "T", Encrypt: a},
		"no hash key":        {EventType: "T", Hash: a},
	} {
		_, err := protect.New(protect.Options{Rules: []protect.Rule{rule}})
		require.ErrorContains(t, err, want)
	}
}

func TestCovers(t *testing.T) {
	t.Parallel()
	p := protector(t, nil, "keep id keep l mask l[*].a")
	for path, want := range map[string]bool{
		"$": true, "$.id": false, "$.id.x": false, "$.other": true, "$.l": true, "$.l[2].a.b": true, "$.l[2].b": false,
	} {
		require.Equal(t, want, p.Covers("T", path), path)
		require.False(t, p.Covers("Other", path), path)
	}
}

func BenchmarkApply_OneEncryptedField(b *testing.B) {
	p := protector(b, loadKeys(b, "testdata/keys.json"), "encrypt phone")
	payload := []byte(`{"phone":"555-0100","items":[` + strings.Repeat(`{"sku":"TEA","quantity":2},`, 17) + `{}]}`)
	b.SetBytes(int64(len(payload)))
	for b.Loop() {
		if _, err := p.Apply("e-1", "T", payload); err != nil {
			b.Fatal(err)
		}
	}
}
