package run

import (
	"path/filepath"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// embeddedInvocation returns the flags with which the postrider command works on an embedded relay's outboxes.
// The connections are left to the operator's environment, because they hold the secrets.
func embeddedInvocation(file string, settings []config.Flag, loaded *config.Loaded) advice.Invocation {
	in := advice.Invocation{Embedded: true, Ignored: map[string][]advice.Flag{}}
	if file != "" {
		if absolute, err := filepath.Abs(file); err == nil {
			file = absolute
		}
		in.Config = append(in.Config, advice.Flag{Name: "-c", Value: shellquote.Word(file)})
	}
	entries, named := loaded.Outboxes(), false
	for _, s := range settings {
		needed, secret := classifySetting(s.Key, s.Value)
		if !needed {
			continue
		}
		value := shellquote.Word(s.Value)
		if secret {
			value = in.Hide(s.Key)
		}
		flag := advice.Flag{Name: "--set", Value: shellquote.Word(s.Key) + "=" + value}
		in.Config, named = append(in.Config, flag), named || s.Key == "outbox.name"
		for _, e := range entries {
			if name := shellquote.Word(e.Outbox.Name); s.Key != "outboxes" && e.Origin(s.Key) != loaded.Origin(s.Key) {
				in.Ignored[name] = append(in.Ignored[name], flag)
			}
		}
	}
	if !named && len(entries) == 0 { // The operator's environment may name another outbox.
		in.Config = append(in.Config, advice.Flag{Name: "--set", Value: "outbox.name=" + shellquote.Word(loaded.Outbox.Name)})
	}
	return in
}

// classifySetting reports whether commands need a setting, and whether its value may hold a secret.
func classifySetting(key, value string) (needed, secret bool) {
	switch section, _, _ := strings.Cut(key, "."); section {
	case "outbox", "relay", "topic", "catalog", "protect":
		return key != "relay.name", false
	case "record", "routes", "retention":
		return true, advice.SoundsSecret(key + " " + value)
	case "schema_registry":
		return key == section || key == "schema_registry.url", key == section || advice.SoundsSecret(value)
	case "outboxes": // An entry can have its own connections.
		return true, advice.SoundsSecret(value) || strings.Contains(value, "kafka") || strings.Contains(value, "schema_registry")
	}
	return false, false
}

// inStatusWords gives the steps of a probe's error, which repeats the status document.
func inStatusWords(err error) diagnosis.Text { return advice.Parse(err.Error()) }

// completeError completes the commands in an error's message, and in the Fix of its Diagnosis.
func completeError(in advice.Invocation, err error, message func(error) diagnosis.Text) error {
	if err == nil {
		return nil
	}
	complete := func(text diagnosis.Text) diagnosis.Text {
		if text = in.Complete(text); in.Explain(text.String()) != "" {
			text = text.Say("\n" + in.Explain(text.String()))
		}
		return text
	}
	completed := &completedError{text: complete(message(err)).String(), causes: []error{err}}
	if completed.text == err.Error() {
		return err
	}
	if setup := diagnosis.As(err); setup != nil {
		adapted := *setup // Some errors are shared between outboxes.
		reason := message(&diagnosis.Diagnosis{Reason: setup.Reason, Err: setup.Err})
		adapted.Reason, adapted.Fix = in.Complete(reason).String(), complete(setup.Fix)
		if setup.Error() == err.Error() {
			return &adapted
		}
		completed.causes = []error{&adapted, err}
	}
	return completed
}

type completedError struct {
	text   string
	causes []error
}

func (e *completedError) Error() string   { return e.text }
func (e *completedError) Unwrap() []error { return e.causes }
