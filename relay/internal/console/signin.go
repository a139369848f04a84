package console

import "net/http"

const signInPath = "/sign-in"

func init() {
	register(
		route{"GET", signInPath, Public, (*Server).showSignIn},
		route{"POST", signInPath, Public, (*Server).signIn},
		route{"POST", "/sign-out", Public, (*Server).signOut},
	)
}

type signInView struct {
	Next  string
	Error *errorView
}

func (s *Server) showSignIn(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	switch id := identityFrom(r.Context()); {
	case query.Has("token"):
		r.URL.RawQuery = "" // keeps the token out of the page's links
		s.finishSignIn(w, r, query.Get("next"), s.Access.SignInByLink(w, r, query.Get("token")))
	case id.Role >= Viewer:
		s.finishSignIn(w, r, query.Get("next"), nil)
	case id.Name != "" || !s.Access.UsesTokens():
		s.deny(w, r, id, Viewer)
	default:
		s.renderSignIn(w, r, query.Get("next"), nil)
	}
}

func (s *Server) signIn(w http.ResponseWriter, r *http.Request) {
	s.finishSignIn(w, r, r.PostFormValue("next"), s.Access.SignIn(w, r, r.PostFormValue("token")))
}

func (s *Server) finishSignIn(w http.ResponseWriter, r *http.Request, next string, err error) {
	if err != nil {
		s.renderSignIn(w, r, next, authenticationError(w, err))
		return
	}
	http.Redirect(w, r, s.returnURL(next), http.StatusSeeOther)
}

func (s *Server) renderSignIn(w http.ResponseWriter, r *http.Request, next string, err error) {
	v, status := signInView{Next: s.returnURL(next)}, http.StatusOK
	if err != nil {
		v.Error = s.describeError(r, err)
		status = v.Error.Status
	}
	s.render(w, r, status, "signin", v)
}

func (s *Server) signOut(w http.ResponseWriter, r *http.Request) {
	s.Access.SignOut(w, r)
	http.Redirect(w, r, s.url(signInPath), http.StatusSeeOther)
}
