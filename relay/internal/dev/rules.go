package dev

import (
	"errors"
	"io/fs"
	"os"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// checkForgottenRules refuses a start that would publish in clear what the last one protected. Whoever passes a file
// has chosen its rules, even if there are none.
func (s *session) checkForgottenRules() error {
	if s.Source.File != "" || len(s.loaded.Protect.Rules) > 0 {
		return nil
	}
	marker := s.dir.file(rulesMarker)
	if _, err := os.Stat(marker); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return s.dir.refusal(diagnosis.Usage, "had field rules at its last start, and this start would publish those fields in clear",
		"pass the rules again, with -c or --set\nor delete "+marker+" to start without them")
}

// markRules uses a file of its own, because --no-relay removes the configuration.
func (s *session) markRules() error {
	if len(s.loaded.Protect.Rules) == 0 {
		return s.dir.remove(rulesMarker)
	}
	return s.dir.write(rulesMarker, "")
}
