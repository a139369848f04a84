package infer

import (
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/outbox"
)

// Answers are the user's decisions that no configuration key can express.
type Answers struct {
	ConfirmPending bool     // the rows that look pending were never published, whatever their age
	IgnoreColumns  []string // columns that say nothing about delivery
}

const confirmFlag = "--confirm-pending"

func setFlag(key, value string) string { return "--set " + shellquote.Word(key+"="+value) }

func columnFlag(field string, c *column) string { return setFlag(columnKeys+field, c.name) }

func ignoreFlag(c *column) string { return "--ignore-column " + shellquote.Word(c.name) }

// whereFlag repeats the conditions so far, because the flag replaces an earlier one.
func (in *inference) whereFlag(c *column, values any) string {
	earlier, _ := in.setting("outbox.where").(map[string]any)
	where := map[string]any{c.name: values}
	for name, kept := range earlier {
		if in.column(name) != c {
			where[name] = kept
		}
	}
	return setFlag("outbox.where", flow(where))
}

// ask records a decision that the evidence cannot make.
func (in *inference) ask(reason string, remedies ...diagnosis.Text) {
	remedies = filter(remedies, func(r diagnosis.Text) bool { return r != nil })
	for i, r := range remedies {
		remedies[i] = r.Map(diagnosis.Prose, oneLine).Map(diagnosis.Statement, oneLine)
	}
	in.questions = append(in.questions, diagnosis.Usage.New("table "+in.Table, oneLine(reason)).Then(diagnosis.Join(remedies, "\n")))
}

func prose(remedies []string) []diagnosis.Text { return mapEach(remedies, diagnosis.Say) }

// askFirst is ask for a decision on which rows are pending. Advice about those rows has to wait for the answer.
func (in *inference) askFirst(reason string, remedies ...diagnosis.Text) {
	in.undecided = true
	in.ask(reason, remedies...)
}

// ignore keeps the named columns from being mapped or asked about.
func (in *inference) ignore(columns []string) {
	for _, name := range columns {
		if c := in.column(name); c != nil {
			in.used[c], in.ignored[c] = true, true
		} else {
			in.askFirst("has no column "+name+" (it has "+listOf(in.columns)+")", diagnosis.Say("correct --ignore-column"))
		}
	}
}

// unmarkedChoices are the ways to relay a table that has no sent marker.
func (in *inference) unmarkedChoices() (remedies []string) {
	if in.dialect != outbox.SQLite {
		const leave = "add --set relay.after_send=leave --set relay.snapshot="
		remedies = []string{
			"to keep the rows and publish only those written from now on, " + leave + "never",
			"to keep the rows and publish the existing ones too, even if they were published before, " + leave + "initial",
		}
	}
	return append(remedies, "to publish every row, even if it was published before, and then DELETE it, add --set relay.after_send=delete",
		"to keep the rows and mark them, add a nullable sent_at column to the table, and fill it in the rows already published")
}

// otherwise returns the remedies for a column that turns out not to be the marker. If that leaves the table without
// one, they include the next decision.
func (in *inference) otherwise(c *column, remedy string) []string {
	marks := func(o *column) bool {
		return o != c && !in.ignored[o] && (o == in.mapped("status") || o == in.mapped("sent_at") || sentFlagRole.fits(o) || isTime(o) && sentAtRole.fits(o))
	}
	if in.has("relay.after_send") || slices.ContainsFunc(in.columns, marks) {
		return []string{remedy}
	}
	remedies := []string{remedy, "unless it is the marker, the table has none; then also choose one of:"}
	for _, choice := range in.unmarkedChoices() {
		remedies = append(remedies, "  "+choice)
	}
	return remedies
}

// deletions reports the deletion that the user's own keys turn on, which may come from a forgotten file or variable.
func (in *inference) deletions() {
	if in.value("relay.after_send") == "delete" {
		in.warn("relay.after_send is delete, as you set it: every pending row will be published and then DELETED")
	}
	for _, key := range []string{"retention.sent", "retention.dead"} {
		if keep := in.value(key); strings.Trim(keep, "0s") != "" {
			in.warn("%s is %s, as you set it: older rows will be REMOVED from the table, existing history included", key, keep)
		}
	}
}
