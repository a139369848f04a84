package postgres

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

const (
	policyCheckEvery = 2 * time.Second // of the catalog, while reading
	// Unchanged policies are evaluated again too, since they may depend on data.
	allowedPolicyAge = time.Minute
	deniedPolicyAge  = 5 * time.Second
)

// policyWatch notices row security that starts to hide rows from a running relay.
type policyWatch struct {
	last    atomic.Pointer[policyState]
	changed atomic.Bool // since the last Fetch
}

type policyState struct {
	policies         string // "" while row security does not apply
	checked, expires time.Time
	denied           error
}

// checkVisible fails while policies hide events, because a missing row then says nothing. It reuses an answer up to maxAge old.
func (s *tableDriver) checkVisible(ctx context.Context, maxAge time.Duration) error {
	var state policyState
	if last := s.policies.last.Load(); last != nil {
		state = *last
	}
	if s.options.ReadOnly || time.Since(state.checked) < maxAge {
		return state.denied
	}
	was := state
	state.checked = time.Now()
	err := s.query(ctx, "SELECT CASE WHEN row_security_active($1::oid) THEN ARRAY(SELECT p::text FROM ("+policiesQuery+") p)::text ELSE '' END",
		[]any{s.layout.catalog.oid}, &state.policies)
	if err != nil {
		return fmt.Errorf("check row security: %w", err)
	}
	if state.policies == "" {
		state.denied = nil
	} else if state.policies != was.policies || state.checked.After(state.expires) {
		if err := s.evaluatePolicies(ctx, &state); err != nil {
			return fmt.Errorf("check row security: %w", err)
		}
	}
	if state.policies != was.policies || was.denied != nil {
		s.policies.changed.Store(true)
	}
	s.policies.last.Store(&state)
	return state.denied
}

// evaluatePolicies checks read access only: rejected marks are reported row by row.
func (s *tableDriver) evaluatePolicies(ctx context.Context, state *policyState) error {
	l := *s.layout
	l.warnings = nil // the check appends to them
	err := s.db.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error { return l.checkPolicies(ctx, conn, true) })
	if setup := diagnosis.As(err); setup != nil { // Without a thing, it does not stop the relay.
		state.denied, state.expires = &diagnosis.Diagnosis{Reason: setup.Cause(), Fix: setup.Fix}, time.Now().Add(deniedPolicyAge)
		return nil
	}
	state.denied, state.expires = nil, time.Now().Add(allowedPolicyAge)
	return err
}
