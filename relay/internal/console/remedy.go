package console

import (
	"cmp"
	"html/template"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Remedies are written for a terminal, and the console links their commands to its pages. A diagnosis says which steps
// are commands. In last_error, and in what other relays report, they have to be found in the text.

// shellWord ends before the punctuation of the sentence around it.
const shellWord = `(?:'[^']*'|\\'|[.,]*[^\s'";.,()\\])+`

var (
	// quotedText is a key, a name or another user's text in a message.
	quotedText = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"|“[^”]*”`)
	suggestion = regexp.MustCompile(`(\b[Rr]un:? )?\bpostrider(?: --?[a-z-]+[ =]` + shellWord + `)* ` +
		`(events (?:list|show|retry|discard|replay)|deadletters (?:list|show|replay|discard)|inbox (?:blocked|release))\b|\bretry with --to-topic [A-Z]+`)
	lastRun     = regexp.MustCompile(`\b[Rr]un:? $`)
	nextWord    = regexp.MustCompile(`^ (` + shellWord + `)`)
	quotedPart  = regexp.MustCompile(`'([^']*)'|\\(')`)
	placeholder = regexp.MustCompile(`^[A-Z_]+$`)

	// proseWords continue the sentence after a command.
	proseWords = []string{"after", "again", "and", "for", "if", "in", "on", "once", "or", "then", "to", "when", "with"}
	switches   = []string{"--yes", "--dry-run", "--all-outboxes"}
	notFilters = []string{"-c", "--config", "--outbox", "--reason"}
)

// suggested is a command in a remedy.
type suggested struct {
	name    string     // such as "events retry"
	filter  url.Values // nil if it cannot be read in full, since a part of it would select more
	toTopic bool
}

// readArguments consumes a command's arguments at the start of text.
func (c *suggested) readArguments(text string) (rest string) {
	filter, readable, flag, flagsEnded := url.Values{}, true, "", false
	for m := nextWord.FindStringSubmatch(text); m != nil; m = nextWord.FindStringSubmatch(text) {
		word := m[1]
		if flag == "" && slices.Contains(proseWords, word) {
			break
		}
		text = text[len(m[0]):]
		if flag == "" && word[0] == '-' && !flagsEnded {
			if flagsEnded = word == "--"; flagsEnded || slices.Contains(switches, word) {
				continue
			}
			if flag, word, _ = strings.Cut(word, "="); word == "" {
				continue
			}
		}
		switch {
		case flag == "--to-topic":
			c.toTopic = true
		case slices.Contains(notFilters, flag):
		case strings.HasPrefix(word, "$"), flag != "--status" && placeholder.MatchString(word):
			readable = false
		default:
			name := strings.ReplaceAll(strings.TrimLeft(flag, "-"), "-", "_")
			filter.Add(cmp.Or(name, "id"), quotedPart.ReplaceAllString(word, "$1$2"))
		}
		flag = ""
	}
	if readable {
		c.filter = filter
	}
	return text
}

// page returns the path that does the command's job, and the message that names it.
func (c *suggested) page() (path, label string) {
	family, verb, _ := strings.Cut(c.name, " ")
	query := "?" + c.filter.Encode()
	switch {
	case family != "events" && !c.filter.Has("group"):
		return "/consumers", "deadletters.title"
	case family == "deadletters":
		return "/deadletters" + query, "deadletters.title"
	case family == "inbox":
		return "/blocked" + query, "failures.blocked"
	case verb == "show" && c.filter.Has("id"):
		return "/event" + query, "event.details"
	case verb == "list", verb == "replay" && len(c.filter) == 0:
		return strings.TrimSuffix("/events"+query, "?"), "nav.events"
	case len(c.filter) == 0:
		return "/failures", "nav.failures"
	case c.toTopic:
		return "/actions/retry" + query + "#to-topic", "action.retry_to_topic"
	}
	return "/actions/" + verb + query, "events." + verb
}

func (s *Server) invocation() advice.Invocation {
	in := s.Invocation
	if s.Config != nil && s.listURL() != "" && s.Outboxes == nil {
		in.Outbox = s.Config.Outbox.Name
	}
	return in
}

// complete gives the commands in a stored text the relay's configuration. A text about events was stored with them, so
// anyone may have written it.
func (s *Server) complete(text string, events ...string) string {
	in := s.invocation()
	switch {
	case len(events) == 0:
		return in.Complete(advice.Parse(text)).String()
	case events[0] == "id":
		return in.LastError(text, events[1])
	}
	return in.LastError(text, "")
}

// linkSteps completes the commands of a diagnosis, and replaces them with links.
func (s *Server) linkSteps(canOperate bool, text diagnosis.Text) (page template.HTML) {
	var verb string // A link is used, not run, so this word goes with the command.
	for i, step := range s.invocation().Complete(text) {
		if step.Form == diagnosis.Command {
			page, verb = page+s.link(canOperate, verb+step.Text), ""
			continue
		}
		if i+1 < len(text) && text[i+1].Form == diagnosis.Command {
			verb = lastRun.FindString(step.Text)
		}
		page += template.HTML(template.HTMLEscapeString(strings.TrimSuffix(step.Text, verb)))
	}
	return page
}

// linkRemedy is linkSteps for a stored text.
func (s *Server) linkRemedy(canOperate bool, text string, events ...string) template.HTML {
	return s.link(canOperate, s.complete(text, events...), events...)
}

// link replaces the commands in a text with links. The events that the page shows, given as the names and
// values of a filter, take the place of those that a repair names. A user who cannot operate keeps the repair's command.
// The links are in English, like the sentences around them.
func (s *Server) link(canOperate bool, text string, events ...string) template.HTML {
	var b strings.Builder
	for at := suggestion.FindStringSubmatchIndex(text); at != nil; at = suggestion.FindStringSubmatchIndex(text) {
		if quoted := quotedText.FindStringIndex(text); quoted != nil && quoted[0] < at[0] {
			b.WriteString(template.HTMLEscapeString(text[:quoted[1]]))
			text = text[quoted[1]:]
			continue
		}
		c, rest, lead := suggested{name: "events retry", toTopic: true}, text[at[1]:], "use "
		if at[4] >= 0 {
			c = suggested{name: text[at[4]:at[5]]}
			if rest = c.readArguments(rest); at[2] < 0 {
				lead = ""
			} else if text[at[2]] == 'R' {
				lead = "Use "
			}
		}
		if len(events) > 0 && !slices.Contains(events, "") && strings.HasPrefix(c.name, "events ") && c.name != "events list" {
			c.filter = url.Values{}
			for pair := range slices.Chunk(events, 2) {
				c.filter.Add(pair[0], pair[1])
			}
		}
		if path, label := c.page(); canOperate || !strings.HasPrefix(path, "/actions/") {
			b.WriteString(template.HTMLEscapeString(text[:at[0]]+lead) +
				`<a href="` + template.HTMLEscapeString(s.url(path)) + `">` + template.HTMLEscapeString(english.translate(label)) + "</a>")
		} else {
			b.WriteString(template.HTMLEscapeString(text[:len(text)-len(rest)]))
		}
		text = rest
	}
	return template.HTML(b.String() + template.HTMLEscapeString(text))
}

// withoutRemedy cuts off a relay's remedy if it has a command, for tables that would show only a piece of it. Any other
// text is a user's: a discard's reason, or the error of another program.
func withoutRemedy(lastError string) string {
	if cause := ops.WithoutRemedy(lastError); suggestion.MatchString(lastError[len(cause):]) {
		return cause
	}
	return lastError
}

// linkLastError is linkRemedy for the stored error of an event, in which only the relay's remedy gets links.
func (s *Server) linkLastError(canOperate bool, lastError, eventID string) template.HTML {
	cause := ops.WithoutRemedy(lastError)
	return template.HTML(template.HTMLEscapeString(clipText(8000, cause))) + s.linkRemedy(canOperate, clipText(8000, lastError[len(cause):]), "id", eventID)
}
