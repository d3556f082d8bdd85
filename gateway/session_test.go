package gateway_test

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/pkg/security/auth"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	"github.com/triflow/triflow/proto/gen/triflow/gateway/v1/gatewayv1connect"
)

var encode = base64.RawURLEncoding.EncodeToString

// startIssuer starts a stateless OpenID provider, whose authorization code is the JSON of the ID
// token's claims together with the PKCE challenge.
func startIssuer(t *testing.T) string {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		base := "http://" + r.Host
		w.Header().Set("Content-Type", "application/json")

		switch r.URL.Path {
		case "/keys":
			fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, encode(public))
		case "/userinfo":
			fmt.Fprint(w, `{"sub":"17","groups":["developers"]}`)
		case "/token":
			code, challenge := r.FormValue("code"), sha256.Sum256([]byte(r.FormValue("code_verifier")))
			if !strings.Contains(code, encode(challenge[:])) {
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `{"error":"invalid_grant"}`)
				return
			}

			text := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode([]byte(code))
			fmt.Fprintf(w, `{"access_token":"a","id_token":"%s.%s"}`, text, encode(ed25519.Sign(private, []byte(text))))
		default:
			fmt.Fprintf(w, `{"issuer":"%[1]s","authorization_endpoint":"%[1]s/authorize","token_endpoint":"%[1]s/token",
				"jwks_uri":"%[1]s/keys","userinfo_endpoint":"%[1]s/userinfo"}`, base)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// revocations is an auth.SharedState in memory.
type revocations struct{ ids sync.Map }

func (*revocations) Token() string { return "" }

func (r *revocations) Revoke(_ context.Context, id string, _ time.Time) { r.ids.Store(id, nil) }

func (r *revocations) IsRevoked(_ context.Context, id string, _ time.Time) (bool, error) {
	_, isRevoked := r.ids.Load(id)
	return isRevoked, nil
}

// replicas is two gateways that share only an auth file and the ended sessions.
type replicas struct {
	t            *testing.T
	a, b         string
	feeds        gateway.Feeds // of b
	issuer, file string
	revoked      revocations
	skew         atomic.Int64 // added to the clock
}

// Tests that call it cannot be parallel: grpc-gateway keeps its query parser in a global variable.
func startReplicas(t *testing.T) *replicas {
	r := &replicas{t: t, issuer: startIssuer(t), file: filepath.Join(t.TempDir(), "access.yaml")}
	r.configure("[{name: ann, role: operate, env: operate}, {name: shop, role: send, env: send}]", "{sre: operate, developers: read}")

	for _, base := range []*string{&r.a, &r.b} {
		control, err := auth.New(auth.Config{File: r.file}, auth.Deps{
			Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: func() time.Time { return time.Now().Add(time.Duration(r.skew.Load())) },
			Shared: &r.revoked,
			LookupEnv: func(name string) (string, bool) {
				if token, ok := tokens[name]; ok {
					return token, true
				}
				return strings.Repeat("k", 32), true
			},
		})
		require.NoError(t, err)

		r.feeds = newFeeds()
		*base, _ = start(t, withFeeds(r.feeds), func(d *gateway.Deps) { d.Access = control })
	}
	return r
}

func (r *replicas) configure(tokens, roles string) {
	testca.WriteFile(r.t, r.file, fmt.Appendf(nil, `
tokens: %s
issuers:
  - url: %s
    audience: api
    role_claim: groups
    roles: %s
    login: {client_id: ui, redirect_url: "https://triflow.example/auth/callback", cookie_secret: {env: cookie}}
`, tokens, r.issuer, roles))
}

// do sends a request with headers given as pairs of name and value, and does not follow redirects.
func (r *replicas) do(method, target string, header ...string) (*http.Response, string) {
	request, err := http.NewRequestWithContext(r.t.Context(), method, target, strings.NewReader("{}"))
	require.NoError(r.t, err)
	request.Header.Set("Content-Type", "application/json")

	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}

	resp, err := http.DefaultTransport.RoundTrip(request)
	require.NoError(r.t, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	require.NoError(r.t, err)
	return resp, string(body)
}

// caller returns the response of replica b to GetCaller.
func (r *replicas) caller(session *http.Cookie, header ...string) string {
	_, body := r.do(http.MethodPost, r.b+gatewayv1.CallerService_GetCaller_FullMethodName, append(header, "Cookie", cookieHeader(session))...)
	return body
}

func cookieHeader(c *http.Cookie) string { return c.Name + "=" + c.Value }

func findCookie(resp *http.Response, prefix string) *http.Cookie {
	for _, c := range resp.Cookies() {
		if strings.HasPrefix(c.Name, prefix) {
			return c
		}
	}
	return nil
}

// login begins on replica a and returns the response of replica b to the callback. claims and query
// override the defaults.
func (r *replicas) login(returnTo string, claims map[string]any, query url.Values) *http.Response {
	resp, _ := r.do(http.MethodGet, r.a+"/auth/login?"+url.Values{"issuer": {r.issuer}, "return_to": {returnTo}}.Encode())
	location, err := resp.Location()
	require.NoError(r.t, err)

	sent, cookie := location.Query(), findCookie(resp, "triflow_login_")
	require.Equal(r.t, "S256", sent.Get("code_challenge_method"))
	require.True(r.t, cookie.HttpOnly && cookie.Secure && cookie.SameSite == http.SameSiteLaxMode)
	all := map[string]any{
		"iss": r.issuer, "aud": sent.Get("client_id"), "sub": "17", "email": "bo@example.com", "exp": time.Now().Add(time.Hour).Unix(),
		"groups": []string{"all", "sre"}, "nonce": sent.Get("nonce"), "challenge": sent.Get("code_challenge"),
	}
	maps.Copy(all, claims)
	code, err := json.Marshal(all)
	require.NoError(r.t, err)

	callback := url.Values{"state": {sent.Get("state")}, "code": {string(code)}}
	maps.Copy(callback, query)
	cookie.Name = "triflow_login_" + callback.Get("state")
	resp, _ = r.do(http.MethodGet, r.b+"/auth/callback?"+callback.Encode(), "Cookie", cookieHeader(cookie))
	require.Equal(r.t, http.StatusSeeOther, resp.StatusCode)
	return resp
}

func TestLoginCreatesSessionOnAllReplicas(t *testing.T) {
	r := startReplicas(t)
	session := findCookie(r.login("/", nil, nil), "triflow_session")
	require.True(t, session.HttpOnly && session.Secure && session.SameSite == http.SameSiteStrictMode)
	require.Equal(t, 12*60*60, session.MaxAge)
	require.JSONEq(t, `{"name":"bo@example.com","role":"operate","tenant":"default","clusterAccess":true}`, r.caller(session))
	resp, _ := r.do(http.MethodGet, r.a+"/api/v1/config", "Cookie", cookieHeader(session))
	require.Equal(t, http.StatusOK, resp.StatusCode)

	require.Contains(t, r.caller(session, "Sec-Fetch-Site", "same-site"), "cross-origin")
	require.Contains(t, r.caller(session, "Origin", "http://proxy.example:8000"), "proxy_set_header Host $http_host")
	require.Contains(t, r.caller(session, "Authorization", "Bearer wrong"), "invalid token")
	require.Contains(t, r.caller(&http.Cookie{Name: session.Name, Value: session.Value[:len(session.Value)-4]}), "no longer valid")
	require.Contains(t, r.caller(findCookie(r.login("/", map[string]any{"groups": nil}, nil), "triflow_session")), `"read"`, "role from UserInfo")

	r.skew.Store(int64(12*time.Hour - time.Minute))
	require.Contains(t, r.caller(session), "operate", "the session outlasts the ID token")
	r.skew.Store(int64(12 * time.Hour))
	require.Contains(t, r.caller(session), "session has expired")
	r.skew.Store(0)
	r.configure("[]", "{developers: read}")
	require.Eventually(t, func() bool { return strings.Contains(r.caller(session), "read is required") }, time.Minute, 50*time.Millisecond)
}

func TestLoginRejectsInvalidResponses(t *testing.T) {
	r := startReplicas(t)
	for want, c := range map[string]struct {
		claims map[string]any
		query  url.Values
	}{
		"started in another browser": {query: url.Values{"state": {"other"}}},
		"from another issuer":        {query: url.Values{"iss": {"https://other.example"}}},
		"returned access_denied":     {query: url.Values{"error": {"access_denied"}}},
		"returned invalid_grant":     {claims: map[string]any{"challenge": "other"}},
		"belongs to another sign-in": {claims: map[string]any{"nonce": "other"}},
		"invalid token":              {claims: map[string]any{"aud": "api"}},
		"token has expired":          {claims: map[string]any{"exp": 1}},
		"has no access":              {claims: map[string]any{"groups": []string{"all"}}},
		"belongs to another user":    {claims: map[string]any{"groups": nil, "sub": "18"}},
	} {
		resp := r.login("/", c.claims, c.query)
		require.Nil(t, findCookie(resp, "triflow_session"), want)
		_, body := r.do(http.MethodGet, r.a+"/auth/providers", "Cookie", cookieHeader(findCookie(resp, "triflow_error")))
		require.Contains(t, body, want)
		require.Contains(t, body, "https://triflow.example/auth/login?issuer=")
	}
}

func TestLoginReturnsOnlyToLocalPaths(t *testing.T) {
	r := startReplicas(t)
	const local = `/traces?q=a\d&u=//b#span`
	require.Equal(t, local, r.login(local, nil, nil).Header.Get("Location"))

	for _, target := range []string{"", "https://other.example", "//other.example", `/\other.example`, "/\t/other.example", "/" + strings.Repeat("a", 5000)} {
		require.Equal(t, "/", r.login(target, nil, nil).Header.Get("Location"), target)
	}
}

func TestRevokingTokenEndsSessionAndStreams(t *testing.T) {
	r := startReplicas(t)
	for token, want := range map[string]int{"unknown": http.StatusUnauthorized, tokens["send"]: http.StatusForbidden} {
		resp, _ := r.do(http.MethodPost, r.a+"/auth/session", "Authorization", "Bearer "+token)
		require.Equal(t, want, resp.StatusCode)
		require.Empty(t, resp.Cookies())
	}

	resp, _ := r.do(http.MethodPost, r.a+"/auth/session", "Authorization", "Bearer "+tokens["operate"])
	session := findCookie(resp, "triflow_session")
	require.False(t, session.Secure, "the connection is not encrypted")
	require.NotContains(t, session.Value, tokens["operate"])
	require.Contains(t, r.caller(session, "X-Scope-OrgID", "default"), `"tenant":"default"`)
	require.Contains(t, r.caller(session, "X-Scope-OrgID", "other"), "the request names another", "the web UI matches this text")
	resp, _ = r.do(http.MethodPost, r.a+"/auth/session", "Authorization", "Bearer "+tokens["operate"], "X-Forwarded-Proto", "https")
	require.True(t, findCookie(resp, "triflow_session").Secure)
	resp, _ = r.do(http.MethodDelete, r.a+"/auth/session")
	require.Negative(t, findCookie(resp, "triflow_session").MaxAge)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	watch := connect.NewRequest(new(gatewayv1.WatchRequest))
	watch.Header().Set("Cookie", cookieHeader(session))
	stream, err := gatewayv1connect.NewLiveServiceClient(http.DefaultClient, r.b).Watch(ctx, watch)
	require.NoError(t, err)
	defer stream.Close()
	require.True(t, stream.Receive(), stream.Err())

	r.configure("[]", "{sre: operate}")
	require.Eventually(t, func() bool { return strings.Contains(r.caller(session), "no longer valid") }, time.Minute, 50*time.Millisecond)
	r.feeds.Incidents.Publish("default", "1")

	for stream.Receive() {
		require.Empty(t, stream.Msg().GetId(), "change delivered after the revocation")
	}
	require.Equal(t, connect.CodeUnauthenticated, connect.CodeOf(stream.Err()))
}
