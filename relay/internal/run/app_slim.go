//go:build postrider_slim

package run

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
)

// The console is left out because executing a template makes the linker keep the exported methods of nearly every
// type in the service.
const (
	noConsole       = "the build tag postrider_slim leaves out the console and its API"
	noConsoleRemedy = "use the postrider command, or build without the tag"
)

type consoleServer struct{}

// consoleProblems reports the settings that only the console reads.
func consoleProblems(l *config.Loaded) (problems config.Problems) {
	for _, s := range []struct{ key, value string }{
		{"http.allowed_hosts", l.HTTP.AllowedHosts},
		{"http.auth.viewer_token_file", l.HTTP.Auth.ViewerTokenFile},
		{"http.auth.operator_token_file", l.HTTP.Auth.OperatorTokenFile},
		{"http.auth.proxy.addresses", l.HTTP.Auth.Proxy.Addresses},
	} {
		if s.value != "" {
			problems = append(problems, config.ProblemAt(l.Origin(s.key), s.key, noConsole, diagnosis.Say("remove the setting, or build without the tag")))
		}
	}
	return problems
}

func (a *app) startConsole(_ context.Context, server *endpoints.Server, _ *access.Control) (stop func()) {
	return explainNoConsole(server, a.log)
}

func (s *supervisor) startConsole(_ context.Context, server *endpoints.Server, _ *access.Control) (stop func()) {
	return explainNoConsole(server, s.log)
}

func explainNoConsole(server *endpoints.Server, log *slog.Logger) (stop func()) {
	log.Info("serving only health, metrics and status", "because", noConsole)
	server.Mount(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, noConsole+"\n"+noConsoleRemedy, http.StatusNotFound)
	}))
	return func() {}
}

// containerLimit warns instead of failing Run, because no setting asks for the limit.
func (o Options) containerLimit() (uint64, error) {
	o.withDefaults().Logger.Warn("the build tag postrider_slim leaves out reading the container's memory limit", "advice", "set GOMEMLIMIT")
	return 0, errors.ErrUnsupported
}
