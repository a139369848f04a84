package services

import (
	"slices"
	"testing"
)

// BenchmarkAgainstTheLastRelease reports each library's rate as a multiple of the release's. Run it with -benchtime 1x.
func BenchmarkAgainstTheLastRelease(b *testing.B) {
	source := newWorld(b, "", "sqlite")
	source.create()
	source.fillTopic()
	for _, language := range []string{"go", "python", "async", "spring"} {
		for _, dialect := range []string{"postgres", "mysql"} {
			for _, batch := range []string{"1", "100"} {
				b.Run(language+"/"+dialect+"/batch="+batch, func(b *testing.B) {
					env := []string{"ORDERS_TOPIC=" + source.name, "POSTRIDER_BATCH=" + batch}
					w := worldWithoutLedger(b, language, dialect)
					release := worldWithoutLedger(b, language, dialect).launchReleasedContender(b, env)
					compareRates(b, "checkout/release", w.launchLine(w.contender(b, false), env...), release)
				})
			}
		}
	}
}

func (w *world) launchReleasedContender(b *testing.B, env []string) *process {
	commits, line := releases(b), w.contender(b, false)
	last := commits[len(commits)-1]
	switch w.language {
	case "go":
		line[0] = w.released(last, releasedGoShop)
	case "spring":
		line[slices.Index(line, "-jar")+1] = w.released(last, springShop)
	default:
		dir := devReleased(b, last)
		env = append(env, "PYTHONPATH="+dir+"/examples/sqlalchemy:"+dir+"/sdk/python/src")
	}
	return w.launchLine(line, env...)
}
