package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	defaultEventLimit, maxEventLimit = 50, 500
	defaultEventScan, maxEventScan   = 20_000, 1_000_000 // rows examined for one page
)

func init() {
	register(
		route{"GET", "/events", Viewer, (*Server).eventsPage},
		route{"GET", "/api/v1/events", Viewer, asJSON((*Server).listEvents)},
	)
}

type eventList struct {
	ops.EventPage
	filter event.Filter
}

func (s *Server) listEvents(r *http.Request) (list eventList, err error) {
	query := r.URL.Query()
	if list.filter, err = ops.ParseFilter(query, "cursor", "scan"); err != nil {
		return list, err
	}
	if list.filter.Limit = cmp.Or(list.filter.Limit, defaultEventLimit); list.filter.Limit > maxEventLimit {
		return list, problem(http.StatusBadRequest, "events.range.invalid_request", "limit", 1, maxEventLimit)
	}
	scan, err := strconv.Atoi(cmp.Or(query.Get("scan"), strconv.Itoa(defaultEventScan)))
	if err != nil || scan < 1 || scan > maxEventScan {
		return list, problem(http.StatusBadRequest, "events.range.invalid_request", "scan", 1, maxEventScan)
	}
	b, err := s.backend(r.Context())
	if err != nil {
		return list, err
	}
	list.EventPage, err = ops.BrowseEvents(r.Context(), b.Store, list.filter, query.Get("cursor"), scan)
	return list, err
}

type eventsView struct {
	ops.EventPage
	Invalid      *errorView // shown below the form, so that the filter can be corrected
	Status       string
	Statuses     []string
	Unmapped     map[string]bool // filters that the form leaves out
	Filtered     bool
	Short        bool // the scan ended before the page was full
	First, Older string
	AfterSend    string // set if the table keeps no sent events
	Repairs      []repairLink
	Bulk         []repairLink // for selected rows
	Tabs         []stateTab
}

// stateTab is a state's count, and the filter for it.
type stateTab struct {
	Status, URL string
	Count       *event.Count // nil if it is not counted
}

// stateTabs starts with the tab for any state. Each keeps the rest of the query.
func (s *Server) stateTabs(query url.Values) []stateTab {
	var n *event.Counts
	if s.Overview != nil {
		n = s.Overview.Counts()
	}
	tabs := []stateTab{{Status: "NEW"}, {Status: "SCHEDULED"}, {Status: "FAILED"}, {Status: "DEAD"}, {Status: "DISCARDED"}, {Status: "SENT"}}
	if n != nil {
		tabs[0].Count, tabs[1].Count, tabs[2].Count, tabs[3].Count = &n.New, &n.Scheduled, &n.Failed, &n.Dead
		if n.Sending.Value > 0 {
			tabs = slices.Insert(tabs, 2, stateTab{Status: "SENDING", Count: &n.Sending})
		}
	}
	tabs, query = slices.Insert(tabs, 0, stateTab{}), maps.Clone(query)
	for i := range tabs {
		if query.Del("status"); tabs[i].Status != "" {
			query.Set("status", tabs[i].Status)
		}
		tabs[i].URL = strings.TrimSuffix(s.url("/events?"+query.Encode()), "?")
	}
	return tabs
}

func (s *Server) eventsPage(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), ops.TimeLimit(operationTimeout))
	defer cancel()
	list, err := s.listEvents(r.WithContext(ctx))
	v, status := s.describeEventList(r, list), http.StatusOK
	if err != nil {
		v.Invalid = s.describeError(r, err)
		if status = v.Invalid.Status; status != http.StatusBadRequest {
			s.fail(w, r, err)
			return
		}
	}
	if b, err := s.backend(ctx); err == nil {
		v.Unmapped = ops.UnmappedFilters(ctx, b.Store)
	}
	s.render(w, r, status, "events", v)
}

func (s *Server) describeEventList(r *http.Request, list eventList) eventsView {
	query := ops.FilterValues(list.filter)
	v := eventsView{EventPage: list.EventPage, Filtered: len(query) > 0, Status: cmp.Or(query.Get("status"), r.URL.Query().Get("status"))}
	for _, state := range ops.FilterStates {
		v.Statuses = append(v.Statuses, string(state))
	}
	if v.Statuses = append(v.Statuses, "FAILED,DEAD"); v.Status != "" && !slices.Contains(v.Statuses, v.Status) {
		v.Statuses = append(v.Statuses, v.Status)
	}
	if store.History.RuledOut(&s.Config.Config) != nil {
		v.AfterSend = s.Config.Relay.AfterSend
	}
	shown := shownStates(v.Events, list.filter)
	if v.Filtered {
		v.Repairs = s.repairLinks(list.filter, len(list.filter.EventIDs) > 0, matchingStates(shown, list, r.URL.Query().Has("cursor"))...)
		// A repair selects by the topic column alone, so it would leave out the events that their receipts have matched.
		if topic := list.filter.Topic; topic != "" && slices.ContainsFunc(v.Events, func(e ops.Event) bool { return plainText(e.Topic) != topic }) {
			v.Repairs = nil
		}
	}
	v.Bulk = s.repairLinks(event.Filter{}, true, shown...)
	for _, name := range []string{"since", "until"} {
		if query.Has(name) {
			query.Set(name, r.URL.Query().Get(name))
		}
	}
	if list.filter.Limit != defaultEventLimit {
		query.Set("limit", strconv.Itoa(list.filter.Limit))
	}
	if v.Tabs = s.stateTabs(query); r.URL.Query().Get("cursor") != "" {
		v.First = s.url("/events") + "?" + query.Encode()
	}
	if v.NextCursor != nil {
		query.Set("cursor", *v.NextCursor)
		if v.Short = len(v.Events) < list.filter.Limit; v.Short || v.Scanned > defaultEventScan {
			query.Set("scan", strconv.Itoa(maxEventScan))
		}
		v.Older = s.url("/events") + "?" + query.Encode()
	}
	return v
}

// shownStates returns the events' states as a repair tells them apart.
func shownStates(events []ops.Event, f event.Filter) (states []event.State) {
	for _, e := range events {
		state := event.State(e.State)
		switch {
		case e.Discarded:
			state = event.StateDiscarded
		case e.Ahead:
			state = sqlstore.StateAhead
		case e.Scheduled:
			state = event.StateScheduled
		case state == event.StateSending && slices.Contains(f.States, event.StateAbandoned):
			state = event.StateAbandoned
		}
		states = append(states, state)
	}
	return states
}

// matchingStates returns the states in which a repair with the list's filter can expect to find events.
func matchingStates(shown []event.State, list eventList, laterPage bool) []event.State {
	f := list.filter
	states := slices.DeleteFunc(slices.Clone(shown), func(s event.State) bool {
		return (s == event.StateScheduled || s == sqlstore.StateAhead) && !slices.Contains(sqlstore.NotDueStates(f), s)
	})
	if paged := laterPage || list.NextCursor != nil; paged && len(f.States) > 0 {
		return append(states, f.States...)
	} else if paged && slices.Contains(shown, event.StateNew) { // They may wait behind a dead event on another page.
		return append(states, event.StateDead)
	}
	return states
}

type repairLink struct{ Verb, URL string }

// repairLinks returns the actions that apply to the events of f, given their states and whether they will be selected by id.
func (s *Server) repairLinks(f event.Filter, byID bool, states ...event.State) (links []repairLink) {
	offer := func(verb string, to ...event.State) {
		if slices.ContainsFunc(states, func(state event.State) bool { return slices.Contains(to, state) }) {
			links = append(links, repairLink{verb, s.url("/actions/"+verb) + "?" + ops.FilterValues(f).Encode()})
		}
	}
	retriable := []event.State{event.StateFailed, event.StateDead, event.StateAbandoned, event.StateScheduled, sqlstore.StateAhead}
	if byID {
		retriable = append(retriable, event.StateDiscarded)
	}
	offer("retry", retriable...)
	offer("discard", event.StateDead, event.StateAbandoned, event.StateScheduled, sqlstore.StateAhead)
	if store.History.RuledOut(&s.Config.Config) == nil {
		offer("replay", event.StateSent)
	}
	return links
}
