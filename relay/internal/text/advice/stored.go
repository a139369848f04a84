package advice

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// storedFailure matches the start of what a relay writes to last_error.
var storedFailure = regexp.MustCompile(`\[[a-z]+\] [A-Z_]+: `)

// SplitStored divides an event's stored error into its cause and its remedies. A relay puts those into the last parentheses, which a
// narrow column may have cut short. Any other text is all cause.
func SplitStored(stored string) (cause string, remedies []string) {
	const note = " (was scheduled)"
	text, _ := strings.CutSuffix(stored, note)
	start := storedFailure.FindStringIndex(text)
	if start == nil {
		return stored, nil
	}
	open, depth := 0, 0
	for i := start[1]; i < len(text); i++ {
		if text[i] == '(' {
			if depth++; depth == 1 {
				open = i
			}
		} else if text[i] == ')' && depth > 0 {
			if depth--; depth == 0 && i < len(text)-1 {
				open = 0
			}
		}
	}
	if open == 0 || text[open-1] != ' ' {
		return stored, nil
	}
	hint := text[open+1:]
	if depth == 0 {
		hint = strings.TrimSuffix(hint, ")")
	}
	return text[:open-1] + stored[len(text):], strings.Split(hint, "; ")
}

// storedRetry matches the commands that relays have written to last_error, and nothing that goes on differently.
var storedRetry = regexp.MustCompile(`\brun postrider events retry(?:( --status DEAD(?: --error '[\w .:"/-]+')?)| EVENT_ID)?( --to-topic NAME)?([,;)]| for any |$)`)

// LastError completes the remedy in an event's stored error. Anyone who writes the table can write that text, so only
// the relay's own retry commands are recognized, and the text can only narrow them with a quoted filter. Kafka's tools get
// no credentials here, because the text names the server that would receive them.
func (in Invocation) LastError(text, eventID string) string {
	in.EventID = eventID
	return storedRetry.ReplaceAllStringFunc(text, func(found string) string {
		m := storedRetry.FindStringSubmatch(found)
		return "run " + in.completeOwn("postrider events retry"+cmp.Or(m[1], " EVENT_ID")+m[2]) + m[3]
	})
}

// quoted matches what %q and shellquote.Word produce.
const quoted = `"(?:[^"\\\n]|\\.)*"|(?:^| )\$?'[^']*'(?:\\''[^']*')*`

// storedStep matches quoted text, a command, or the start of a statement, which stands at the start of a line or after a colon.
var storedStep = regexp.MustCompile(`(?m)` + quoted + `|(?:^|[ (])((?:postrider (?:--outbox ` + word + ` )?[a-z-]+(?: [a-z]+)?|kafka-[a-z-]+\.sh)` +
	`(?: EVENT_ID| -[-a-z]+(?: ` + value + `)?)*)` +
	`|(?:^|[:;] )((?:ALTER|BEGIN;|CALL|CREATE|DELETE FROM|DROP|GRANT|KILL|SELECT|SET|UPDATE) (?:[^;\n]|;$|; -- )*)`)

// Parse finds the steps of a text whose format is a string: a relay's status, a gap in a checkpoint, a repair's warning, or
// a public error of package schema. Postrider must have written it, with user data quoted.
func Parse(stored string) (text diagnosis.Text) {
	end := 0
	for _, m := range storedStep.FindAllStringSubmatchIndex(stored, -1) {
		if m[2] >= 0 {
			text, end = text.Say(stored[end:m[2]]).Run(stored[m[2]:m[3]]), m[3]
		} else if m[4] >= 0 {
			text, end = text.Say(stored[end:m[4]]).SQL(stored[m[4]:m[5]]), m[5]
		}
	}
	return text.Say(stored[end:])
}
