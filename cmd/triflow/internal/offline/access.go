package offline

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net/http"
	"strings"
	"sync"

	"connectrpc.com/connect"
)

// loginPath exchanges a one-time code for the session cookie.
const loginPath = "/login"

var errUnauthenticated = errors.New(`use the link or the token file that "triflow diagnose --open" printed; the link works only once`)

// access restricts the web UI and the APIs to the user who ran the command. It is safe for concurrent use.
type access struct {
	// token is the bearer token and the value of the session cookie.
	token string
	// cookieName is unique, because browsers share the cookies of a host among its ports.
	cookieName string
	// page is the path and query that a login redirects to.
	page string
	// codes is the set of unused one-time codes. They are hashed, so that the time of a lookup reveals nothing.
	codes sync.Map
}

func newAccess(page string) *access {
	return &access{token: rand.Text(), cookieName: "triflow_open_" + rand.Text()[:8], page: page}
}

// newLink returns a path and query that sign in one browser.
func (a *access) newLink() string {
	code := rand.Text()
	a.codes.Store(sha256.Sum256([]byte(code)), nil)

	return loginPath + "?code=" + code
}

// handler serves loginPath, and passes other requests to next only if they have the token.
func (a *access) handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet && r.URL.Path == loginPath:
			a.login(w, r)
		case a.hasToken(r):
			next.ServeHTTP(w, r)
		default:
			writeUnauthenticated(w, r)
		}
	})
}

func (a *access) login(w http.ResponseWriter, r *http.Request) {
	_, isUnused := a.codes.LoadAndDelete(sha256.Sum256([]byte(r.URL.Query().Get("code"))))
	if !isUnused && !a.hasToken(r) {
		writeUnauthenticated(w, r)
		return
	}

	// A browser would not send a strict cookie after the redirect from a local file.
	http.SetCookie(w, &http.Cookie{Name: a.cookieName, Value: a.token, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
	http.Redirect(w, r, a.page, http.StatusSeeOther)
}

func (a *access) hasToken(r *http.Request) bool {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return a.isToken(token)
	}

	cookie, err := r.Cookie(a.cookieName)
	return err == nil && a.isToken(cookie.Value)
}

func (a *access) isToken(text string) bool {
	return subtle.ConstantTimeCompare([]byte(text), []byte(a.token)) == 1
}

// writeUnauthenticated responds with text to a browser's navigation, and otherwise with an RPC error.
func writeUnauthenticated(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("WWW-Authenticate", "Bearer")

	if r.Method == http.MethodGet {
		http.Error(w, errUnauthenticated.Error(), http.StatusUnauthorized)
		return
	}

	_ = connect.NewErrorWriter().Write(w, r, connect.NewError(connect.CodeUnauthenticated, errUnauthenticated))
}
