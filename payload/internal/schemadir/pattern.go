package schemadir

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// The size of a pattern is about the number of instructions that it compiles to.
const (
	maxPatternSize   = 2_000_000 // of all different patterns in a directory
	foldedRangeSize  = 5_000     // the parser visits each character of a range that ignores case
	unicodeClassSize = 200       // and copies the table of each \p
)

var errLargePatterns = errors.New("the patterns are too large to compile; replace counts such as {1,1000} with maxLength")

var (
	patternEscape = regexp.MustCompile(`\\(\\|u[[:xdigit:]]{4})`)
	ignoresCase   = regexp.MustCompile(`\(\?[msU]*i`)
	wideRange     = regexp.MustCompile(`-(?:\\x\{|[^[:ascii:]])`)
)

// patterns compiles each pattern of a directory once, within a budget.
type patterns struct {
	compiled map[string]*regexp.Regexp // nil once the directory is loaded
	size     int
}

// compile adds JavaScript's \uXXXX to Go's syntax. After loading, it checks payload strings of format "regex",
// each against a budget of its own.
func (p *patterns) compile(pattern string) (jsonschema.Regexp, error) {
	if p.compiled == nil {
		p = &patterns{compiled: map[string]*regexp.Regexp{}}
	}
	if re := p.compiled[pattern]; re != nil {
		return re, nil
	}
	expr := patternEscape.ReplaceAllStringFunc(pattern, func(escape string) string {
		if escape[1] == 'u' {
			return `\x{` + escape[2:] + "}"
		}
		return escape
	})
	p.size += len(expr)/8 + unicodeClassSize*(strings.Count(expr, `\p`)+strings.Count(expr, `\P`))
	if ignoresCase.MatchString(expr) {
		p.size += foldedRangeSize * len(wideRange.FindAllStringIndex(expr, -1))
	}
	if p.exhausted() {
		return nil, errLargePatterns
	}
	parsed, err := syntax.Parse(expr, syntax.Perl)
	var invalid *syntax.Error
	if errors.As(err, &invalid) && invalid.Code == syntax.ErrLarge {
		p.size += maxPatternSize + 1
	} else if err != nil {
		return nil, err
	} else {
		p.size += patternSize(parsed)
	}
	if p.exhausted() {
		return nil, errLargePatterns
	}
	re, err := regexp.Compile(expr)
	if err != nil {
		return nil, err
	}
	p.compiled[pattern] = re
	return re, nil
}

func (p *patterns) exhausted() bool { return p.size > maxPatternSize }

func patternSize(re *syntax.Regexp) int {
	size := 1 + len(re.Rune)
	if re.Op == syntax.OpCharClass { // an anchored pattern copies the ranges for each repetition
		size = 1 + len(re.Rune)/16
	}
	for _, sub := range re.Sub {
		size += patternSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(1, re.Min, re.Max)
	}
	return size
}
