package console

import (
	"context"
	"net/http"
)

// Role is a level of access. Each includes those below it.
type Role int

// The roles, lowest first.
const (
	Public Role = iota
	Totals
	Viewer
	Operator
)

// Identity describes who sent a request.
type Identity struct {
	Name     string
	Role     Role
	CSRF     string
	SignedIn bool
}

type identityKey struct{}

func identityFrom(ctx context.Context) Identity {
	id, _ := ctx.Value(identityKey{}).(Identity)
	return id
}

func withIdentity(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, id)
}

func (s *Server) guard(rt route, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if identityFrom(r.Context()).Role < rt.Role {
			s.fail(w, r, problem(http.StatusForbidden, "error.forbidden"))
			return
		}
		next.ServeHTTP(w, r)
	})
}
