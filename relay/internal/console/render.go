package console

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"strings"
)

// view is the value that templates receive.
type view struct {
	Data                any // the operation's result
	User                Identity
	CanView, CanOperate bool
	Query               url.Values
	Posted              bool   // The page answers a form, so Self is not its address.
	Self                string // where to return after changing a preference
	Back                string // the filtered list that led to the page, or ""
	Section             string // first path segment
	Lang, Theme         string
	Outbox, Version     string
	IsList              bool   // the page is about no one outbox
	ListURL             string // of that list, on the page of one of several outboxes
}

type templateKey struct {
	page       string
	locale     locale
	canOperate bool
}

// template parses a page together with the shared templates, whose file names start with "_".
func (s *Server) template(page string, l locale, canOperate bool) (*template.Template, error) {
	key := templateKey{page, l, canOperate}
	if t, ok := s.templates.Load(key); ok {
		return t.(*template.Template), nil
	}
	t, err := template.New("_layout.html").Funcs(s.templateFuncs(l, canOperate)).ParseFS(assets, "templates/_*.html", "templates/"+page+".html")
	if err == nil {
		s.templates.Store(key, t)
	}
	return t, err
}

func (s *Server) render(w http.ResponseWriter, r *http.Request, status int, page string, data any) {
	l, user := s.locale(r), identityFrom(r.Context())
	v := view{Data: data, User: user, CanView: user.Role >= Viewer, CanOperate: user.Role >= Operator,
		Query: r.URL.Query(), Posted: r.Method == http.MethodPost, Self: r.URL.RequestURI(), Lang: l.String(), Theme: cmp.Or(preference(r, "theme"), "system")}
	v.Section, _, _ = strings.Cut(strings.TrimPrefix(r.URL.Path, s.Prefix+"/"), "/")
	if page == "action" { // A form that /jobs refuses is shown again.
		v.Section = "actions"
	}
	if v.CanView {
		v.Outbox, v.Version = s.Config.Outbox.Name, s.Version
	}
	if v.IsList = s.Outboxes != nil; v.IsList {
		v.Outbox = ""
	} else if v.ListURL = s.listURL(); v.ListURL != "" {
		v.Outbox = s.Config.Outbox.Name
	}
	if v.Posted {
		v.Self = s.formAddress(r)
	}
	if v.Back = s.filteredList(r, v.Section); v.Back != "" {
		v.Self = withBack(v.Self, v.Back)
	}
	if p, ok := data.(*preview); ok {
		v.Self = p.Address
	}
	var body bytes.Buffer
	t, err := s.template(page, l, v.CanOperate)
	if err == nil {
		err = t.Execute(&body, v)
	}
	s.respond(w, status, "text/html; charset=utf-8", escapeInvisible(body.Bytes()), err)
}

func (s *Server) writeJSON(w http.ResponseWriter, status int, value any) {
	body, err := json.Marshal(value)
	s.respond(w, status, "application/json", append(body, '\n'), err)
}

func (s *Server) respond(w http.ResponseWriter, status int, contentType string, body []byte, renderErr error) {
	if renderErr != nil {
		s.Log.Error("cannot render console response", "error", renderErr)
		http.Error(w, "cannot render the response; see the relay's log", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(body)
}

// url prefixes an escaped path and appends query parameters, given as names and values. Empty values are omitted.
func (s *Server) url(path string, pairs ...any) string {
	query := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if value := plainText(pairs[i+1]); value != "" {
			query.Add(fmt.Sprint(pairs[i]), value)
		}
	}
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return s.Prefix + path
}

func (s *Server) eventURL(id string) string { return s.url("/event", "id", id) }
