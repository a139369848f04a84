//go:build !postrider_slim

package run

import (
	"strings"

	"github.com/postrider/postrider/relay/internal/text/advice"
)

// consoleInvocation returns what every visitor may see of the relay's command line.
func consoleInvocation(in advice.Invocation) advice.Invocation {
	if in.Embedded {
		return in
	}
	shown := advice.Invocation{Config: withoutAddresses(in.Config), Ignored: map[string][]advice.Flag{}}
	for outbox, flags := range in.Ignored {
		shown.Ignored[outbox] = withoutAddresses(flags)
	}
	return shown
}

// withoutAddresses keeps the flags that select an outbox. An address becomes a placeholder, because a command without it
// could reach another server than the relay's.
func withoutAddresses(flags []advice.Flag) (shown []advice.Flag) {
	placeholder := new(advice.Invocation).Hide
	for _, f := range flags {
		switch f.Name {
		case "-c", "--outbox":
		case "--set":
			key, value, _ := strings.Cut(f.Value, "=")
			section, _, _ := strings.Cut(key, ".")
			needed, secret := classifySetting(key, value)
			if secret || strings.HasPrefix(section, "kafka") || section == "database" || section == "schema_registry" || section == "outboxes" {
				f.Value = key + "=" + placeholder(key)
			} else if !needed {
				continue
			}
		default:
			f.Value = placeholder(strings.TrimLeft(f.Name, "-"))
		}
		shown = append(shown, f)
	}
	return shown
}
