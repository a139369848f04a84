package console

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

func init() {
	register(
		route{"GET", "/deadletters", Viewer, asPage("deadletters", (*Server).listDeadLetters)},
		route{"GET", "/api/v1/deadletters", Viewer, asJSON((*Server).listDeadLetters)},
	)
}

const deadLetterPageSize, maxDeadLetterPageSize = 50, 500

type deadLetterList struct {
	Group  string   `json:"group"`
	Topic  string   `json:"dead_letter_topic"`
	Topics []string `json:"topics"`
	ops.DeadLetterPage

	Classes, States []string          `json:"-"`
	Selections      []deadLetterLinks `json:"-"`
	NextURL, AllURL string            `json:"-"`
}

// deadLetterLinks lead to the actions on the matching records of one topic.
type deadLetterLinks struct{ Origin, Replay, Discard string }

func (s *Server) listDeadLetters(r *http.Request) (*deadLetterList, error) {
	query := r.URL.Query()
	filter, err := ops.ParseDeadLetterFilter(query, "state", "limit", "after")
	if err != nil {
		return nil, err
	}
	list := &deadLetterList{Classes: ops.DeadLetterClasses, States: []string{"open", "replayed", "discarded", "all"}}
	switch state := cmp.Or(strings.ToLower(query.Get("state")), "open"); {
	case state == "all":
		filter.States = []deadletters.State{deadletters.Open, deadletters.Replayed, deadletters.Discarded}
	case slices.Contains(list.States, state):
		filter.States = []deadletters.State{deadletters.State(state)}
	default:
		return nil, problem(http.StatusBadRequest, "deadletters.invalid_parameter", "state", strings.Join(list.States, " / "))
	}
	limit, err := deadLetterLimit(query, deadLetterPageSize, maxDeadLetterPageSize)
	if err != nil {
		return nil, err
	}
	g, err := s.consumerGroup(r.Context(), filter.Group)
	if err != nil {
		return nil, err
	}
	list.Group, list.Topic, list.Topics = g.Name, g.DeadLetterTopic(), g.Topics
	if list.DeadLetterPage, err = g.List(r.Context(), filter, query.Get("after"), limit); err != nil {
		return nil, deadLetterError(err)
	}
	if list.Next != "" {
		query.Set("after", list.Next)
		list.NextURL = s.url("/deadletters?" + query.Encode())
	}
	maps.DeleteFunc(query, func(name string, values []string) bool {
		return name == "state" || name == "limit" || name == "after" || strings.Join(values, "") == ""
	})
	list.AllURL = s.url("/deadletters?" + query.Encode() + "&state=all")
	for _, origin := range list.Origins {
		query.Set("origin", origin)
		list.Selections = append(list.Selections,
			deadLetterLinks{origin, s.url("/actions/replay-letters?" + query.Encode()), s.url("/actions/discard-letters?" + query.Encode())})
	}
	return list, nil
}

func deadLetterLimit(query url.Values, fallback, most int) (int, error) {
	limit, err := strconv.Atoi(cmp.Or(query.Get("limit"), strconv.Itoa(fallback)))
	if err != nil || limit < 1 || limit > most {
		return 0, problem(http.StatusBadRequest, "deadletters.invalid_parameter", "limit", "1–"+strconv.Itoa(most))
	}
	return limit, nil
}
