package system

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The static tokens of writeLoginFile.
const (
	sendToken = "token-of-the-exporter"
	readToken = "token-of-the-test"
)

// startOpenIDProvider returns the URL of a provider of the authorization code flow with PKCE. Its sign-in page has one
// link for the user "ann" of the group "sre", and one for "bob" of "developers".
func startOpenIDProvider(t *testing.T) string {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)

	encode := base64.RawURLEncoding.EncodeToString

	type grant struct{ user, group, nonce, challenge string }

	var grants sync.Map // by authorization code

	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	writeJSON := func(w http.ResponseWriter, value any) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(value)
	}

	mux.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, map[string]any{
			"issuer": server.URL, "authorization_endpoint": server.URL + "/authorize", "token_endpoint": server.URL + "/token",
			"jwks_uri": server.URL + "/keys", "id_token_signing_alg_values_supported": []string{"EdDSA"},
		})
	})

	mux.HandleFunc("GET /keys", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, map[string]any{"keys": []any{map[string]string{"kty": "OKP", "crv": "Ed25519", "x": encode(public)}}})
	})

	mux.HandleFunc("GET /authorize", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")

		for user, group := range map[string]string{"ann": "sre", "bob": "developers"} {
			code := user + r.FormValue("nonce")
			grants.Store(code, grant{user: user, group: group, nonce: r.FormValue("nonce"), challenge: r.FormValue("code_challenge")})

			callback := r.FormValue("redirect_uri") + "?" + url.Values{"code": {code}, "state": {r.FormValue("state")}}.Encode()
			fmt.Fprintf(w, `<p><a href="%s">%s</a></p>`, html.EscapeString(callback), user)
		}
	})

	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		stored, _ := grants.LoadAndDelete(r.FormValue("code"))
		g, _ := stored.(grant)

		if challenge := sha256.Sum256([]byte(r.FormValue("code_verifier"))); g.challenge != encode(challenge[:]) {
			http.Error(w, "invalid_grant", http.StatusBadRequest)
			return
		}

		claims, _ := json.Marshal(map[string]any{
			"iss": server.URL, "aud": "triflow", "sub": g.user, "exp": time.Now().Add(time.Hour).Unix(), "nonce": g.nonce, "groups": []string{g.group},
		})

		text := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(claims)
		writeJSON(w, map[string]string{"access_token": "unused", "id_token": text + "." + encode(ed25519.Sign(private, []byte(text)))})
	})

	return server.URL
}

// writeLoginFile returns an auth file in which the group "sre" of a provider operates, and "developers" read.
func writeLoginFile(t *testing.T, provider, gateway string) string {
	secret, file := tempPath(t, "cookie.secret"), tempPath(t, "access.yaml")
	require.NoError(t, os.WriteFile(secret, []byte(strings.Repeat("k", 32)), 0o600))

	text := fmt.Sprintf(`
tokens:
  - {name: exporter, role: send, sha256: "%x"}
  - {name: test, role: read, sha256: "%x"}
issuers:
  - url: %s
    audience: triflow
    role_claim: groups
    roles: {sre: operate, developers: read}
    login: {name: Example SSO, redirect_url: "%s/auth/callback", cookie_secret: {file: %q}}
`, sha256.Sum256([]byte(sendToken)), sha256.Sum256([]byte(readToken)), provider, gateway, secret)
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))

	return file
}

// getWithToken returns the body of a response to readToken.
func getWithToken(t *testing.T, url string) string {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	r.Header.Set("Authorization", "Bearer "+readToken)

	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)

	return string(body)
}
