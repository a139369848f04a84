package console

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"net/http"
	"sync"
)

//go:embed messages static templates/*.html
var assets embed.FS

func init() { register(route{"GET", "/static/{file}", Public, (*Server).serveStatic}) }

// staticHashes versions the URL of each static file, so that browsers can cache it until it changes.
var staticHashes = sync.OnceValue(func() map[string]string {
	hashes := map[string]string{}
	files, _ := assets.ReadDir("static")
	for _, f := range files {
		data, _ := assets.ReadFile("static/" + f.Name())
		sum := sha256.Sum256(data)
		hashes[f.Name()] = hex.EncodeToString(sum[:6])
	}
	return hashes
})

func (s *Server) staticURL(name string) string {
	return s.url("/static/"+name, "v", staticHashes()[name])
}

func (s *Server) serveStatic(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	hash, ok := staticHashes()[name]
	if !ok {
		s.fail(w, r, problem(http.StatusNotFound, "error.not_found"))
		return
	}
	if r.URL.Query().Get("v") == hash {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	http.ServeFileFS(w, r, assets, "static/"+name)
}
