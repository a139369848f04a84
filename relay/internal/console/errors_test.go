package console

import "testing"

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
