package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Origin says where a value came from.
type Origin struct {
	// Source is the file as it was named, "POSTRIDER_…" for a variable, "--…" for a flag, "preset …",
	// or "default".
	Source string
	// Line and Column are the place in a file, counted from 1; 0 elsewhere.
	Line, Column int

	rank  int  // strength: a later source wins
	entry bool // in an entry of outboxes, which wins over any shared setting
}

const (
	rankDefault = iota
	rankPreset
	rankProperties
	rankFile
	rankEnviron
	rankFlag
)

// String gives file:line:column, or the source's name.
func (o Origin) String() string {
	if o.Line == 0 {
		return o.Source
	}
	return fmt.Sprintf("%s:%d:%d", o.Source, o.Line, o.Column)
}

// given says whether a person stated the value, rather than a default or a preset.
func (o Origin) given() bool { return o.rank >= rankProperties }

func (o Origin) weakerThan(other Origin) bool {
	if o.entry != other.entry {
		return other.entry
	}
	return o.rank < other.rank
}

// Problem is a diagnosis of the configuration, at the place that it is about. Thing is the key's path, and is empty
// when the trouble is not with one key. No part of it holds a secret.
type Problem struct {
	Where Origin
	diagnosis.Diagnosis
}

// ProblemAt returns a Problem. key and fix may be empty.
func ProblemAt(where Origin, key, reason string, fix diagnosis.Text) Problem {
	return Problem{where, diagnosis.Diagnosis{Thing: key, Reason: reason, Fix: fix}}
}

// Cause returns the place, the key and the reason.
func (p Problem) Cause() string {
	if strings.HasSuffix(p.Where.Source, " "+p.Thing) {
		p.Thing = ""
	}
	if where := p.Where.String(); where != "" {
		return where + ": " + p.Diagnosis.Cause()
	}
	return p.Diagnosis.Cause()
}

// Message adds the next step to Cause.
func (p Problem) Message() diagnosis.Text {
	if p.Fix == nil {
		return diagnosis.Say(p.Cause())
	}
	return diagnosis.Say(p.Cause() + "; ").Then(p.Fix)
}

// Error returns Message as a string.
func (p Problem) Error() string { return p.Message().String() }

// Equal reports whether two problems are the same.
func (p Problem) Equal(other Problem) bool {
	return p.Where == other.Where && p.Diagnosis.Error() == other.Diagnosis.Error()
}

// Problems is every problem of a configuration, in the order of the sources. As an error it is one
// line a problem.
type Problems []Problem

// Error joins the problems' lines.
func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.Error()
	}
	return strings.Join(lines, "\n")
}

// sorted orders problems for reading: the file from top to bottom, then variables, flags, and what
// is missing.
func (ps Problems) sorted() Problems {
	slices.SortStableFunc(ps, func(a, b Problem) int {
		ra, rb := a.Where.rank, b.Where.rank
		if ra < rankProperties {
			ra = rankFlag + 1
		}
		if rb < rankProperties {
			rb = rankFlag + 1
		}
		return cmp.Or(cmp.Compare(ra, rb), cmp.Compare(a.Where.Line, b.Where.Line),
			cmp.Compare(a.Where.Column, b.Where.Column), cmp.Compare(a.Where.Source, b.Where.Source),
			cmp.Compare(a.Thing, b.Thing))
	})
	return slices.CompactFunc(ps, Problem.Equal)
}

const maxProblems = 50

// capped keeps the wrong file from filling the terminal.
func (ps Problems) capped() Problems {
	if len(ps) <= maxProblems+1 {
		return ps
	}
	return append(ps[:maxProblems], ProblemAt(Origin{}, "",
		fmt.Sprintf("%d more problems not shown", len(ps)-maxProblems),
		diagnosis.Say("check that this is a Postrider configuration file")))
}
