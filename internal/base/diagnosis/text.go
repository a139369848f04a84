package diagnosis

import (
	"log/slog"
	"slices"
	"strings"
)

// Form says what a step is.
type Form int

// The forms.
const (
	Prose     Form = iota
	Command        // It is for a shell, in its shortest form. Package advice of the relay adds flags such as -c.
	Statement      // It is SQL, needs no semicolon, and ends its line.
)

// Step is a part of a Text.
type Step struct {
	Form Form
	Text string
}

// Text is a remedy, or a message that contains one. Its steps follow each other without a separator, and a newline in
// prose begins the next remedy:
//
//	Say("stop the relays, and run: ").Run("postrider lanes reset").Say("\nor grant it: ").SQL(grant)
//
// A user's text, such as a name or an id, is never searched for commands. An empty Text is nil, and no method changes
// its receiver. JSON and logs show it as a string.
type Text []Step

// Say begins a Text with prose.
func Say(prose string) Text { return Text(nil).Say(prose) }

// Run begins a Text with a command.
func Run(command string) Text { return Text(nil).Run(command) }

// SQL begins a Text with a statement.
func SQL(statement string) Text { return Text(nil).SQL(statement) }

// Say appends prose.
func (t Text) Say(prose string) Text { return t.Append(Step{Prose, prose}) }

// Run appends a command, whose arguments must be quoted for a shell.
func (t Text) Run(command string) Text { return t.Append(Step{Command, command}) }

// SQL appends a statement.
func (t Text) SQL(statement string) Text { return t.Append(Step{Statement, statement}) }

// Then appends another Text.
func (t Text) Then(next Text) Text { return t.Append(next...) }

// Append appends the steps that are not empty. Prose continues prose, and SQL a statement.
func (t Text) Append(steps ...Step) Text {
	t = slices.Clone(t)
	for _, s := range steps {
		if last := len(t) - 1; last >= 0 && s.Form != Command && s.Form == t[last].Form {
			t[last].Text += s.Text
		} else if s.Text != "" {
			t = append(t, s)
		}
	}
	return t
}

// Or returns t, or other if t is empty.
func (t Text) Or(other Text) Text {
	if t == nil {
		return other
	}
	return t
}

// Map returns a Text in which each step of a form is what change makes of it.
func (t Text) Map(form Form, change func(string) string) (changed Text) {
	for _, s := range t {
		if s.Form == form {
			s.Text = change(s.Text)
		}
		changed = changed.Append(s)
	}
	return changed
}

// Replace is strings.NewReplacer for each step.
func (t Text) Replace(oldAndNew ...string) Text {
	replace := strings.NewReplacer(oldAndNew...).Replace
	return t.Map(Prose, replace).Map(Command, replace).Map(Statement, replace)
}

// Join puts prose between texts.
func Join(texts []Text, separator string) (joined Text) {
	for i, t := range texts {
		if i > 0 {
			joined = joined.Say(separator)
		}
		joined = joined.Then(t)
	}
	return joined
}

// Split divides t at each separator in its prose. Like strings.Split, it returns at least one part.
func (t Text) Split(separator string) []Text {
	parts := []Text{nil}
	for _, s := range t {
		pieces := []string{s.Text}
		if s.Form == Prose {
			pieces = strings.Split(s.Text, separator)
		}
		for i, piece := range pieces {
			if i > 0 {
				parts = append(parts, nil)
			}
			parts[len(parts)-1] = parts[len(parts)-1].Append(Step{s.Form, piece})
		}
	}
	return parts
}

// Begins reports whether the first step has a form.
func (t Text) Begins(form Form) bool { return len(t) > 0 && t[0].Form == form }

// String returns the steps as they are.
func (t Text) String() string {
	var b strings.Builder
	for _, s := range t {
		b.WriteString(s.Text)
	}
	return b.String()
}

// Strings returns the String of each text.
func Strings(texts []Text) []string {
	all := make([]string, len(texts))
	for i, t := range texts {
		all[i] = t.String()
	}
	return all
}

// LogValue implements slog.LogValuer.
func (t Text) LogValue() slog.Value { return slog.StringValue(t.String()) }

// MarshalText implements encoding.TextMarshaler.
func (t Text) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText takes everything for prose.
func (t *Text) UnmarshalText(text []byte) error {
	*t = Say(string(text))
	return nil
}
