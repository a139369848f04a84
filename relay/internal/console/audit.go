package console

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
)

const (
	maxAuditPage  = 200
	auditIDsShown = 3
)

func init() {
	register(
		route{"GET", "/audit", Viewer, asPage("audit", (*Server).listAudit)},
		route{"GET", "/api/v1/audit", Viewer, asJSON((*Server).listAudit)},
	)
}

type auditPage struct {
	Enabled bool         `json:"enabled"` // the audit table exists
	Entries []auditEntry `json:"entries"`
	Next    string       `json:"next,omitempty"`
	Jobs    []job        `json:"-"` // running or unaudited
}

type auditEntry struct {
	ops.AuditEntry
	Label   string             `json:"-"` // the translated action
	Job     string             `json:"-"`
	Summary ops.AuditSelection `json:"-"`
	MoreIDs int                `json:"-"`
}

func (s *Server) listAudit(r *http.Request) (*auditPage, error) {
	after, search := r.URL.Query().Get("after"), strings.TrimSpace(r.URL.Query().Get("q"))
	limit, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("limit"), "50"))
	if err != nil || limit < 1 || limit > maxAuditPage || !utf8.ValidString(after) || !utf8.ValidString(search) || strings.ContainsRune(after+search, 0) {
		return nil, problem(http.StatusBadRequest, "audit.invalid_request", maxAuditPage)
	}
	b, err := s.backend(r.Context())
	if err != nil {
		return nil, err
	}
	log := b.Store.Queue().SQL().AuditLog(s.Config.Table().Name)
	log.Search = search
	entries, err := log.List(r.Context(), after, limit+1)
	if setup := diagnosis.As(err); err != nil && (setup == nil || setup.Kind != diagnosis.NotFound) {
		return nil, err
	}
	page := &auditPage{Enabled: err == nil, Entries: []auditEntry{}}
	s.syncPeers()
	jobOfEntry := map[string]string{}
	for _, j := range s.jobs.list() {
		if j.AuditID == "" {
			page.Jobs = append(page.Jobs, j)
		} else {
			jobOfEntry[j.AuditID] = j.ID
		}
	}
	if len(entries) > limit {
		entries, page.Next = entries[:limit], entries[limit-1].ID
	}
	for _, stored := range entries {
		e := auditEntry{AuditEntry: stored, Job: jobOfEntry[stored.ID], Label: stored.Action}
		if label, ok := messages()["audit.action."+e.Action]; ok {
			e.Label = label[s.locale(r)]
		}
		if json.Unmarshal(e.Selection, &e.Summary) != nil { // written by something else
			e.Summary.Filters = map[string]string{"selection": string(e.Selection)}
			e.Selection, _ = json.Marshal(e.Summary)
		}
		ids := e.Summary.EventIDs
		at := slices.Index(ids, search)
		if at < 0 {
			at = max(0, slices.IndexFunc(ids, func(id string) bool { return strings.Contains(id, search) }))
		}
		e.Summary.EventIDs = ids[at:min(len(ids), at+auditIDsShown)]
		e.MoreIDs = len(ids) - len(e.Summary.EventIDs)
		e.Summary.Keys = slices.DeleteFunc(e.Summary.Keys, func(key string) bool {
			return search == "" || key == e.Summary.Filters["key"] || !strings.Contains(strings.ToLower(key), strings.ToLower(search))
		})
		e.Summary.Keys = e.Summary.Keys[:min(len(e.Summary.Keys), auditIDsShown)]
		page.Entries = append(page.Entries, e)
	}
	return page, nil
}
