package console

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestOnlyViewersSeeTheCauseOfAnError(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	fail := func(role Role, path string) response {
		w := httptest.NewRecorder()
		r := httptest.NewRequestWithContext(withIdentity(t.Context(), Identity{Role: role}), http.MethodGet, path, nil)
		f.server.fail(w, r, errors.New("db-7: connection refused"))
		return response{w, t}
	}
	for _, path := range []string{"/", "/api/v1/overview"} {
		fail(Totals, path).want(503, "Cannot query the database").without("db-7")
		fail(Viewer, path).want(503, "db-7")
	}
}

func TestAMissingEventOffersToSearchATopic(t *testing.T) {
	t.Parallel()
	newFixture(t).get("/event?id=pruned").want(404, `name="id" value="pruned"`, `name="topic"`)
}

func TestUnknownRoutesAnswerInTheCallersFormat(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.get("/missing").want(404, "<h1>Not found</h1>")
	f.get("/static/missing.css").want(404)
	f.get("/api/v1/missing").want(404, `"code":"not_found"`)
	if allow := f.post("/preferences", nil).want(405).Header().Get("Allow"); allow != "GET" {
		t.Errorf("Allow = %q", allow)
	}
}
