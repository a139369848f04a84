package console

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/postrider/postrider/relay/internal/ops"
)

// preview is the page of a plan, with the state of its form.
type preview struct {
	*plan
	Reason, ToTopic string
	Address, Back   string // of this page, and of the one that Cancel returns to
	Refusal         *errorView
}

func (s *Server) previewPage(w http.ResponseWriter, r *http.Request) {
	p, ok := runOperation(s, w, r, func(s *Server, r *http.Request) (*plan, error) {
		return s.planQuery(r.Context(), r.PathValue("action"), r.URL.RawQuery, "reason", "back")
	})
	if !ok {
		return
	}
	query := r.URL.Query()
	back := query.Get("back")
	if from, err := url.Parse(r.Referer()); err == nil && back == "" {
		back = from.RequestURI()
	}
	s.render(w, r, http.StatusOK, "action", s.newPreview(p, query.Get("reason"), back))
}

func (s *Server) newPreview(p *plan, reason, back string) *preview {
	back = s.returnURL(back)
	if section, _, _ := strings.Cut(strings.TrimPrefix(back, s.Prefix+"/"), "?"); section == "" || section == "sign-in" || strings.HasPrefix(section, "actions/") {
		back = s.listOf(p)
	}
	return &preview{plan: p, Reason: reason, ToTopic: p.Filter.Get("to_topic"), Back: back, Address: s.previewURL(p.Action, p.Filter, reason, back)}
}

func (s *Server) previewURL(action string, filter url.Values, reason, back string) string {
	query := maps.Clone(filter)
	if query.Set("back", back); reason != "" {
		query.Set("reason", reason)
	}
	return s.url("/actions/" + action + "?" + query.Encode())
}

// listOf returns the page that lists what a plan has selected.
func (s *Server) listOf(p *plan) string {
	filter := maps.Clone(p.Filter)
	for _, name := range []string{"limit", "after", "to_topic", "no_header"} {
		filter.Del(name)
	}
	switch {
	case p.Keys != nil:
		return s.url("/blocked", "group", p.Keys.Group)
	case p.Letters != nil:
		return s.url("/deadletters?" + filter.Encode())
	}
	return s.url("/events?" + filter.Encode())
}

// confirmForm starts the job of a preview page. If the user changed a retry's topic there, it leads to that retry's preview
// instead: another topic has warnings of its own, and can take later events along.
func confirmForm(s *Server, w http.ResponseWriter, r *http.Request) {
	if err := r.ParseForm(); err != nil {
		s.fail(w, r, invalidActionRequest(err))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), ops.TimeLimit(operationTimeout))
	defer cancel()
	r = r.WithContext(ctx)
	form := maps.Clone(r.PostForm)
	for _, name := range []string{"to_topic", "preview", "back"} {
		r.PostForm.Del(name)
	}
	if next, err := s.submit(r, form); err != nil {
		s.showRefusal(w, r, form, err)
	} else {
		http.Redirect(w, r, next, http.StatusSeeOther)
	}
}

// submit returns the page that follows a preview's form.
func (s *Server) submit(r *http.Request, form url.Values) (next string, err error) {
	if form.Has("to_topic") {
		if err := s.jobs.peers.learn(form.Get("plan")); err != nil {
			return "", notCoordinated(err)
		}
		action, filter := s.jobs.selection(form.Get("plan"))
		if action == "" {
			return "", problem(http.StatusConflict, "job.plan_expired")
		}
		if topic := strings.TrimSpace(form.Get("to_topic")); topic != strings.TrimSpace(filter.Get("to_topic")) {
			filter = maps.Clone(filter)
			if filter.Del("to_topic"); topic != "" {
				filter.Set("to_topic", topic)
			}
			_, err := planners[action](s, r.Context(), filter) // A topic is refused here, where the form can be shown again.
			return s.previewURL(action, filter, form.Get("reason"), form.Get("back")), err
		}
	}
	j, err := s.startJob(r)
	return s.url("/jobs/" + j.ID), err
}

// showRefusal shows the form as it was filled in, on a new preview of its selection.
func (s *Server) showRefusal(w http.ResponseWriter, r *http.Request, form url.Values, refusal error) {
	ctx, cancel := context.WithTimeout(r.Context(), ops.TimeLimit(operationTimeout))
	defer cancel()
	action, query, _ := strings.Cut(form.Get("preview"), "?")
	p, err := s.planQuery(ctx, action, query)
	if err != nil {
		s.fail(w, r, refusal)
		return
	}
	page := s.newPreview(p, "", form.Get("back"))
	page.Reason, page.ToTopic, page.Refusal = form.Get("reason"), form.Get("to_topic"), s.describeError(r, refusal)
	s.render(w, r, page.Refusal.Status, "action", page)
}
