package console

import (
	"maps"
	"net/http"
	"strings"
)

// confirmForm starts the job of a preview page. If the user changed a retry's topic there, it shows that retry's preview
// instead: another topic has warnings of its own, and can take later events along.
func confirmForm(s *Server, w http.ResponseWriter, r *http.Request) {
	if err := r.ParseForm(); err != nil {
		s.fail(w, r, invalidActionRequest(err))
		return
	}
	switch p, ok := runOperation(s, w, r, (*Server).planChangedTopic); {
	case !ok:
	case p != nil:
		s.render(w, r, http.StatusOK, "action", p)
	default:
		r.PostForm.Del("to_topic")
		acceptJob((*Server).startJob)(s, w, r)
	}
}

// planChangedTopic returns nil if the form's topic is that of its plan.
func (s *Server) planChangedTopic(r *http.Request) (*plan, error) {
	if !r.PostForm.Has("to_topic") {
		return nil, nil
	}
	id, topic := r.PostForm.Get("plan"), strings.TrimSpace(r.PostForm.Get("to_topic"))
	if err := s.jobs.peers.learn(id); err != nil {
		return nil, notCoordinated(err)
	}
	action, filter := s.jobs.selection(id)
	if action == "" {
		return nil, problem(http.StatusConflict, "job.plan_expired")
	}
	if topic == strings.TrimSpace(filter.Get("to_topic")) {
		return nil, nil
	}
	filter = maps.Clone(filter)
	if filter.Del("to_topic"); topic != "" {
		filter.Set("to_topic", topic)
	}
	return s.newPlan(r.Context(), action, filter)
}
