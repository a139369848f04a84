package console

import (
	"net/http"
	"net/url"
	"strings"
)

// listPaths has the list that leads to each page about one item, by the first segment of its path.
var listPaths = map[string]string{"event": "/events", "deadletter": "/deadletters"}

// filteredList returns the filtered list from which the user came to an item, or "". Its page passes that on in the
// parameter back, because the Referer lasts for only one step.
func (s *Server) filteredList(r *http.Request, section string) string {
	candidates := []string{r.URL.Query().Get("back")}
	if from, err := url.Parse(r.Referer()); err == nil {
		candidates = append(candidates, from.RequestURI(), from.Query().Get("back"))
	}
	for _, address := range candidates {
		if path := listPaths[section]; path != "" && strings.HasPrefix(address, s.url(path)+"?") {
			return s.returnURL(address)
		}
	}
	return ""
}

func withBack(address, back string) string {
	u, err := url.Parse(address)
	if err != nil {
		return address
	}
	query := u.Query()
	query.Set("back", back)
	u.RawQuery = query.Encode()
	return u.RequestURI()
}

// formAddress returns the page that held a posted form, since a link cannot repeat a POST. That of a preview has what the
// user had typed.
func (s *Server) formAddress(r *http.Request) string {
	action, query, _ := strings.Cut(r.Form.Get("preview"), "?")
	if filter, err := url.ParseQuery(query); err == nil && planners[action] != nil {
		if topic := strings.TrimSpace(r.Form.Get("to_topic")); topic != "" {
			filter.Set("to_topic", topic)
		} else {
			filter.Del("to_topic")
		}
		return s.previewURL(action, filter, r.Form.Get("reason"), r.Form.Get("back"))
	}
	if from, err := url.Parse(r.Referer()); err == nil {
		return s.returnURL(from.RequestURI())
	}
	return s.url("/")
}
