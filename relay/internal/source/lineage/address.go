package lineage

import (
	"net"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/text/hostpattern"
)

const (
	// maxDigests bounds a binding's addresses, because offset metadata is limited. The oldest are dropped.
	maxDigests = 24
	// maxCombined is the longest list of hosts whose shorter forms are recognized in a binding of 0.4.0.
	maxCombined = 8
)

var loopback = []string{"localhost", "127.0.0.1", "::1"}

// Addresses are the hosts and ports of database.url.
type Addresses struct {
	names    []string
	recorded string   // These digests go into the binding.
	accepted []string // Any of these in a binding shows that an address is known.
	listed   bool     // An address matches database.known_addresses.
}

// NewAddresses takes each address of a URL, and the patterns of database.known_addresses. server is the text for the whole
// URL, which is the only address that 0.4.0 records and recognizes.
func NewAddresses(server string, names []string, known hostpattern.List) Addresses {
	a := Addresses{names: names, recorded: digest(server), accepted: []string{digest(server)}}
	for _, name := range names {
		a.recorded = joinDigests(a.recorded, digest(name))
	}
	for _, host := range loopback {
		spelled := spellLoopback(names, host)
		a.listed = a.listed || slices.ContainsFunc(spelled, known.Matches)
		for _, list := range sublists(spelled) {
			a.accepted = append(a.accepted, digest(list))
		}
	}
	return a
}

// In reports whether a binding's digests have one of the addresses.
func (a Addresses) In(digests string) bool { return shareDigest(digests, a.accepted) }

// spellLoopback returns the addresses in order, with one spelling for this machine.
func spellLoopback(names []string, spelling string) (spelled []string) {
	for _, name := range names {
		if host, port, _ := net.SplitHostPort(name); slices.Contains(loopback, host) {
			name = net.JoinHostPort(spelling, port)
		}
		spelled = append(spelled, name)
	}
	slices.Sort(spelled)
	return spelled
}

// sublists returns each name, and each list that the URL may have had before hosts were added to it.
func sublists(names []string) (lists []string) {
	if len(names) > maxCombined {
		return names
	}
	for _, name := range names {
		for _, list := range lists {
			lists = append(lists, list+","+name)
		}
		lists = append(lists, name)
	}
	return lists
}

func digest(address string) string { return position.Digest(address)[:8] }

func joinDigests(newer, older string) string {
	all := strings.Fields(newer)
	for d := range strings.FieldsSeq(older) {
		if len(all) < maxDigests && !slices.Contains(all, d) {
			all = append(all, d)
		}
	}
	return strings.Join(all, " ")
}

func shareDigest(digests string, others []string) bool {
	return slices.ContainsFunc(strings.Fields(digests), func(d string) bool { return slices.Contains(others, d) })
}

func hasDigests(digests, wanted string) bool {
	return !slices.ContainsFunc(strings.Fields(wanted), func(d string) bool { return !strings.Contains(digests, d) })
}
