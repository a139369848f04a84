package unique

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

// Protection is what an outbox keeps out of Kafka.
type Protection struct {
	Rules []protect.Rule
	Deny  []string // header names
}

// MissingFrom names each part of p that other does not have. Any action on a field, or on an object that contains it,
// counts as protecting it.
func (p Protection) MissingFrom(other Protection) (missing []string) {
	for _, rule := range p.Rules {
		for eventType := range strings.SplitSeq(rule.EventType, ",") {
			eventType = strings.TrimSpace(eventType)
			kept, hidden := other.paths(eventType)
			ownKept, _ := p.paths(eventType)
			if len(rule.Keep) > 0 && (len(kept) == 0 || slices.ContainsFunc(kept, func(path string) bool { return !within(path, ownKept) })) {
				missing = append(missing, fmt.Sprintf("keep list of event type %q", eventType))
			}
			actions := []string{"drop", "mask", "hash", "encrypt"}
			for i, paths := range [][]string{rule.Drop, rule.Mask, rule.Hash, rule.Encrypt} {
				for _, path := range paths {
					if !within(path, hidden) {
						missing = append(missing, fmt.Sprintf("%s %q of event type %q", actions[i], path, eventType))
					}
				}
			}
		}
	}
	for _, name := range p.Deny {
		if !credential.Match(other.Deny, name) {
			missing = append(missing, fmt.Sprintf("denied header %q", name))
		}
	}
	return missing
}

// paths returns the paths of the rules that apply to every event of a type, which may be "*".
func (p Protection) paths(eventType string) (kept, hidden []string) {
	for _, r := range p.Rules {
		if slices.ContainsFunc(strings.Split(r.EventType, ","), func(t string) bool {
			return t == "*" || strings.EqualFold(strings.TrimSpace(t), eventType)
		}) {
			kept, hidden = append(kept, r.Keep...), slices.Concat(hidden, r.Drop, r.Mask, r.Hash, r.Encrypt)
		}
	}
	return kept, hidden
}

// within reports whether a path is one of the others, or lies below one.
func within(path string, others []string) bool {
	plain := func(path string) string { return strings.ToLower(strings.TrimPrefix(strings.TrimSpace(path), "$.")) }
	return slices.ContainsFunc(others, func(other string) bool {
		rest, ok := strings.CutPrefix(plain(path), plain(other))
		return plain(other) == "*" || ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
	})
}
