package protect_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/protect"
)

// rules builds rules from text such as "Paid mask a drop b; * keep c".
func rules(t testing.TB, text string, exact bool) *protect.Protector {
	t.Helper()
	var all []protect.Rule
	for rule := range strings.SplitSeq(text, ";") {
		words := strings.Fields(rule)
		r := protect.Rule{EventType: words[0], Exact: exact}
		lists := map[string]*[]string{"keep": &r.Keep, "drop": &r.Drop, "mask": &r.Mask, "encrypt": &r.Encrypt}
		for words = words[1:]; len(words) > 0; words = words[2:] {
			*lists[words[0]] = append(*lists[words[0]], words[1])
		}
		all = append(all, r)
	}
	p, err := protect.New(protect.Options{Rules: all, EncryptionKeys: loadKeys(t, "testdata/keys.json")})
	require.NoError(t, err)
	return p
}

func TestApply_RejectsNearMisses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ rules, eventType, payload, rule, event string }{
		"separators":           {"T mask card_number", "T", `{"cardNumber":"SECRET"}`, "$.card_number", "$.cardNumber"},
		"short, separators":    {"T drop s_n", "T", `{"S-N":"SECRET"}`, "$.s_n", "$.S-N"},
		"dot for a separator":  {"T mask card.number", "T", `{"card_number":"SECRET"}`, "$.card.number", "$.card_number"},
		"dot in the name":      {"T mask card.number", "T", `{"card.number":"SECRET"}`, "$.card.number", `$["card.number"]`},
		"separator for a dot":  {"T mask cardNumber", "T", `{"card":{"number":"SECRET"}}`, "$.cardNumber", "$.card.number"},
		"swapped letters":      {"T encrypt emial", "T", `{"email":"SECRET"}`, "$.emial", "$.email"},
		"missing letter":       {"T drop emal", "T", `{"\u0065mail":"SECRET"}`, "$.emal", "$.email"},
		"misspelled parent":    {"T mask custmer.id", "T", `{"customer":{"id":"SECRET"}}`, "$.custmer.id", "$.customer.id"},
		"in an array":          {"T mask item[*].note", "T", `{"items":[{},{"note":"SECRET"}]}`, "$.item[*].note", "$.items[*].note"},
		"before a wildcard":    {"T mask phone[*]", "T", `{"phones":[null,"SECRET"]}`, "$.phone[*]", "$.phones"},
		"another parent":       {"T drop password", "T", `{"user":{"password":"SECRET"}}`, "$.password", "$.user.password"},
		"long path, parents":   {"T drop card.cvv", "T", `{"a":[{"card":[{"CVV":"SECRET"}]}]}`, "$.card.cvv", "$.a[*].card[*].CVV"},
		"parent that is data":  {"T drop pin", "T", `{"SECRET@example.com":{"pin":1}}`, "$.pin", "$[*].pin"},
		"every type":           {"* drop password", "T", `{"user":{"password":"SECRET"}}`, "$.password", "$.user.password"},
		"beside a match":       {"T drop a drop emial", "T", `{"a":1,"email":"SECRET"}`, "$.emial", "$.email"},
		"kept":                 {"T keep email mask emial", "T", `{"email":"SECRET"}`, "$.emial", "$.email"},
		"partly protected":     {"T mask adress mask address.zip", "T", `{"address":{"zip":1,"street":"SECRET"}}`, "$.adress", "$.address"},
		"second similar field": {"T drop pin drop a.pin", "T", `{"a":{"pin":1},"b":{"pin":"SECRET"}}`, "$.pin", "$.b.pin"},

		"misspelled type":    {"UserRegisterd mask email", "UserRegistered", `{"email":"SECRET"}`, `"UserRegisterd"`, `"UserRegistered"`},
		"type's separators":  {"order.paid mask card", "OrderPaid", `{"card":"SECRET"}`, `"order.paid"`, `"OrderPaid"`},
		"version":            {"OrderPaid encrypt card", "OrderPaidV2", `{"card":{"n":"SECRET"}}`, `"OrderPaid"`, `"OrderPaidV2"`},
		"version in a rule":  {"Paid.v2 drop card", "Paid", `{"card":"SECRET"}`, `"Paid.v2"`, `"Paid"`},
		"type in a list":     {"Sent,Paid drop card", "Paid_v2", `{"card":"SECRET"}`, `"Paid"`, `"Paid_v2"`},
		"type and field":     {"Paid drop card_number", "PaidV2", `{"payment":{"cardNumber":"SECRET"}}`, `"Paid"`, "$.payment.cardNumber"},
		"type with a keep":   {"Paid keep id", "PaidV2", `{"id":1,"card":"SECRET"}`, `"Paid"`, "$.card"},
		"type, other shape":  {"Paid mask card.number", "PaidV2", `{"card":"SECRET"}`, `"Paid"`, "$.card"},
		"type, all of it":    {"Paid encrypt $", "PaidV2", `"SECRET"`, `"Paid"`, `"PaidV2"`},
		"type, not JSON":     {"Paid mask card", "PaidV2", `SECRET`, `"Paid"`, `"PaidV2"`},
		"type beside a star": {"Paid mask card; * drop pin", "PaidV2", `{"card":"SECRET","pin":1}`, `"Paid"`, "$.card"},
	} {
		t.Run(name, func(t *testing.T) {
			p := rules(t, c.rules, false)
			for range 2 { // The second call has a remembered plan.
				out, err := p.Apply("e-1", c.eventType, []byte(c.payload))
				require.Nil(t, out)
				for _, want := range []string{c.rule, c.event, "correct the rule", "exact: true"} {
					require.ErrorContains(t, err, want)
				}
				require.NotContains(t, err.Error(), "SECRET")
			}
			require.True(t, p.Covers(c.eventType, "$"))

			out, err := rules(t, c.rules, true).Apply("e-1", c.eventType, []byte(c.payload))
			require.NoError(t, err)
			require.Contains(t, string(out), "SECRET")
		})
	}
}

func TestApply_LeavesOrdinaryNeighborsAlone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ rules, eventType, payload string }{
		"another type":         {"UserCreated mask email", "UserUpdated", `{"email":1}`},
		"another type, binary": {"UserCreated mask email", "UserUpdated", "\xff"},
		"short type":           {"Paid mask card", "Laid", `{"card":1}`},
		"absent field":         {"T mask email mask card.number drop items[*].note", "T", `{"id":1,"card":null,"items":[{"n":1}]}`},
		"longer names":         {"T mask email drop password", "T", `{"emailVerified":true,"work_email":1,"password_changed_at":1}`},
		"short name":           {"T mask card", "T", `{"cart":1}`},
		"part of the path":     {"T mask card.number", "T", `{"number":1,"order":{"number":2}}`},
		"name in a value":      {"T mask email", "T", `{"changed":["email"],"text":"{\"email\":1}"}`},
		"the path matches":     {"T mask email", "T", `{"shop":{"email":1},"emails":1,"Email":2}`},
		"it matches a null":    {"T mask email", "T", `{"shop":{"email":1},"email":null}`},
		"a stronger action":    {"T mask email; * drop email", "T", `{"shop":{"email":1},"email":2}`},
		"both cases are named": {"T keep ID mask id", "T", `{"ID":1}`},
		"both are listed":      {"T mask card_number mask cardNumber", "T", `{"cardNumber":1}`},
		"another rule has it":  {"* drop password; T encrypt user.password", "T", `{"user":{"password":1}}`},
		"its parent is hidden": {"T drop password encrypt user", "T", `{"user":{"password":1}}`},
		"all of it is hidden":  {"T mask phone mask phones[*]", "T", `{"phones":[1,2]}`},
		"keep removes it":      {"T keep id mask emial", "T", `{"id":1,"email":2}`},
		"a slip in keep":       {"T keep emial keep user", "T", `{"user":{"email":2}}`},
		"it has no value":      {"T mask emial", "T", `{"email":null,"a":{"email":[]}}`},
		"the writer hid it":    {"T mask emial", "T", `{"email":"***","a":{"email":` + encryptedPhone + `}}`},
		"only wildcards":       {"T drop [0] mask [*][*]", "T", `[1,[2]]`},
		"rules of its own":     {"Paid mask card; PaidV2 drop pin", "paidv2", `{"card":1}`},
		"lacks the field":      {"Paid mask card", "PaidV2", ` {"id": 1} `},
		"within the keep list": {"Paid keep id keep a.b", "PaidV2", `{"id":1,"a":{"b":2}}`},
		"a star protects it":   {"Paid mask card; * drop card", "PaidV2", `{"card":1,"a":{"card":2}}`},
		"a star alone":         {"* drop password", "Any", `{"id":1}`},
	} {
		want, err := rules(t, c.rules, true).Apply("e-1", c.eventType, []byte(c.payload))
		require.NoError(t, err, name)
		got, err := rules(t, c.rules, false).Apply("e-1", c.eventType, []byte(c.payload))
		assert.NoError(t, err, name)
		assert.Equal(t, string(want), string(got), name)
	}
	out, err := rules(t, "Paid mask card", false).Apply("e-1", "PaidV2", nil)
	require.NoError(t, err)
	require.Nil(t, out)
}

func TestApply_ChecksMoreTypesThanItRemembers(t *testing.T) {
	t.Parallel()
	p := rules(t, "Paid mask card", false)
	for i := range 5000 {
		_, err := p.Apply("e-1", fmt.Sprint("PaidV", i), []byte(`{"card":1}`))
		require.Error(t, err)
	}
}

func FuzzNearMiss(f *testing.F) {
	f.Add(`{"a":[{"email":1},{"$encrypted":"x"}],"card":{"number":[]},"":{}}`)
	checked, exact := rules(f, "T mask email drop card.number; T2 keep a", false), rules(f, "T mask email drop card.number; T2 keep a", true)
	f.Fuzz(func(t *testing.T, payload string) {
		for _, eventType := range []string{"T", "T3"} {
			if got, err := checked.Apply("e-1", eventType, []byte(payload)); err == nil {
				want, _ := exact.Apply("e-1", eventType, []byte(payload))
				require.Equal(t, string(want), string(got))
			}
		}
	})
}

func BenchmarkApply(b *testing.B) {
	item := `{"sku":"TEA-0042","quantity":2,"unitPrice":"12.50","note":"for Bob"}`
	payload := []byte(`{"orderId":"8f14e45f-ceea-467f-a0e6-7c3b1d2a9e10","email":"ada@example.com","card":{"number":"4111111111111111","brand":"visa"},` +
		`"shipping":{"street":"12 Main Street","city":"London","zip":"N1 9GU"},"items":[` + item + "," + item + "," + item + `],"total":"75.00"}`)
	for name, text := range map[string]string{
		"no rule":      "UserCreated mask email",
		"all present":  "OrderPlaced encrypt card.number mask email mask items[*].note",
		"one absent":   "OrderPlaced encrypt card.number mask email mask items[*].note; * drop password",
		"all 5 absent": "* drop password drop secret drop ssn drop birthDate drop card.cvv",
	} {
		b.Run(name, func(b *testing.B) {
			p := rules(b, text, false)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := p.Apply("e-1", "OrderPlaced", payload); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
