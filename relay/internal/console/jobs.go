package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/postrider/postrider/relay/internal/console/journal"
)

const maxReasonLength = 500

func init() {
	register(
		route{"POST", "/jobs", Operator, confirmForm},
		route{"GET", "/jobs/{id}", Viewer, asPage("job", (*Server).showJob)},
		route{"POST", "/jobs/{id}/cancel", Operator, acceptJob((*Server).cancelJob)},
		route{"GET", "/api/v1/jobs", Viewer, asJSON((*Server).listJobs)},
		route{"POST", "/api/v1/jobs", Operator, acceptJob((*Server).startJob)},
		route{"GET", "/api/v1/jobs/{id}", Viewer, asJSON((*Server).showJob)},
		route{"POST", "/api/v1/jobs/{id}/cancel", Operator, acceptJob((*Server).cancelJob)},
	)
}

// acceptJob sends the client to the job that op started or changed.
func acceptJob(op func(*Server, *http.Request) (job, error)) handler {
	return func(s *Server, w http.ResponseWriter, r *http.Request) {
		switch j, ok := runOperation(s, w, r, op); {
		case !ok:
		case s.isAPI(r):
			w.Header().Set("Location", s.url("/api/v1/jobs/"+j.ID))
			s.writeJSON(w, http.StatusAccepted, j)
		default:
			http.Redirect(w, r, s.url("/jobs/"+j.ID), http.StatusSeeOther)
		}
	}
}

func (s *Server) startJob(r *http.Request) (job, error) {
	c, err := readConfirmation(r)
	if err != nil {
		return job{}, invalidActionRequest(err)
	}
	reason := strings.Join(strings.Fields(c.Reason), " ")
	switch {
	case c.Plan == "":
		return job{}, problem(http.StatusBadRequest, "job.plan_required")
	case reason == "":
		return job{}, problem(http.StatusBadRequest, "job.reason_required")
	case utf8.RuneCountInString(reason) > maxReasonLength || !utf8.ValidString(reason) || strings.ContainsFunc(reason, unicode.IsControl):
		return job{}, problem(http.StatusBadRequest, "job.invalid_reason", maxReasonLength)
	}
	actor := identityFrom(r.Context()).Name
	if err := s.jobs.peers.learn(c.Plan); err != nil {
		return job{}, notCoordinated(err)
	}
	if err := s.jobs.peers.claim(c.Plan, actor, reason); err != nil {
		return job{}, notCoordinated(err)
	}
	return s.jobs.start(c.Plan, actor, reason, s.Log)
}

type confirmation struct {
	Plan   string `json:"plan"`
	Reason string `json:"reason"`
}

// readConfirmation reads JSON or a form. It rejects other fields: ignoring one such as dry_run would do harm.
func readConfirmation(r *http.Request) (c confirmation, err error) {
	if r.URL.RawQuery != "" {
		return c, errors.New("query parameters are not accepted; send plan and reason in the body")
	}
	if media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); media == "application/json" {
		decoder := json.NewDecoder(r.Body)
		decoder.DisallowUnknownFields()
		if err = decoder.Decode(&c); err == nil && decoder.More() {
			err = errors.New("the body must be one JSON object")
		}
		return c, err
	}
	if err := r.ParseForm(); err != nil {
		return c, err
	}
	for name := range r.PostForm {
		if name != "plan" && name != "reason" && name != "csrf" {
			return c, fmt.Errorf("unknown form field %q; send plan and reason as a form, or with Content-Type: application/json", clipText(40, name))
		}
	}
	return confirmation{Plan: r.PostForm.Get("plan"), Reason: r.PostForm.Get("reason")}, nil
}

func (s *Server) getJob(r *http.Request) (job, error) {
	if err := s.jobs.peers.learn(r.PathValue("id")); err != nil {
		return job{}, kafkaDown(err)
	}
	return s.jobs.get(r.PathValue("id"))
}

// syncPeers is for pages, which are useful with this relay's knowledge alone.
func (s *Server) syncPeers() { _ = s.jobs.peers.sync(journal.Once) }

func (s *Server) listJobs(*http.Request) (map[string][]job, error) {
	s.syncPeers()
	return map[string][]job{"jobs": s.jobs.list()}, nil
}

func (s *Server) cancelJob(r *http.Request) (job, error) {
	j, err := s.getJob(r)
	actor := identityFrom(r.Context()).Name
	if err == nil && j.owner != "" && j.State == jobRunning {
		if err := s.jobs.peers.send(journal.Persist, message{Cancel: j.ID, By: actor}); err != nil {
			return job{}, kafkaDown(err)
		}
	}
	return s.jobs.cancel(r.PathValue("id"), actor)
}
