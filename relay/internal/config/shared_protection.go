package config

import (
	"reflect"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db/unique"
)

// The values of protect.shared.
const (
	sharedAdd     = "add"
	sharedReplace = "replace"
)

// protectiveLists are the lists that protect.shared applies to.
var protectiveLists = [][]string{{"protect", "rules"}, {"record", "headers", "deny"}}

// at returns the node at a path of keys, or nil.
func (n *node) at(path []string) *node {
	for _, key := range path {
		if n == nil {
			break
		}
		n = n.get(key)
	}
	return n
}

// addSharedProtection puts the shared lists in front of those that the entry has replaced them with.
func (e *OutboxEntry) addSharedProtection() {
	d := &decoder{origins: map[string]Origin{}, environ: e.sources.Environ, hints: map[string]string{}} // Building reports the problems.
	for _, path := range protectiveLists {
		shared, own := e.shared.at(path), e.merged.at(path)
		if shared == nil || shared == own {
			continue
		}
		joined := &node{kind: kindList, origin: e.merged.origin, items: d.items("", shared)}
		if own != nil {
			joined.origin, joined.items = own.origin, slices.Concat(joined.items, d.items("", own))
		}
		e.merged.set(path, joined)
	}
}

// sharedProtection checks protect.shared. A printed entry already has the shared items, so they may come twice.
func (c *checker) sharedProtection() {
	if c.Protect.Shared == "" {
		return
	}
	c.choice("protect.shared", c.Protect.Shared, []string{sharedAdd, sharedReplace})
	c.Protect.Rules, c.Record.Headers.Deny = distinct(c.Protect.Rules), distinct(c.Record.Headers.Deny)
}

func distinct[T any](items []T) []T {
	out := items[:0]
	for _, item := range items {
		if !slices.ContainsFunc(out, func(other T) bool { return reflect.DeepEqual(item, other) }) {
			out = append(out, item)
		}
	}
	return out
}

// lostProtection refuses an entry that drops shared protection without saying so.
func (e *OutboxEntry) lostProtection(shared *Config) Problems {
	lost := shared.protection().MissingFrom(e.protection())
	if e.Protect.Shared != "" || len(lost) == 0 {
		return nil
	}
	return Problems{ProblemAt(Origin{}, "", "replaces the shared protect.rules or record.headers.deny, and so loses: "+strings.Join(lost, ", "),
		diagnosis.Say("to keep them, set protect.shared: add\nif this is intended, set protect.shared: replace"))}
}

func (c *Config) protection() unique.Protection {
	return unique.Protection{Rules: c.Protect.Rules, Deny: c.Record.Headers.Deny}
}
