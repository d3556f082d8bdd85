package auth_test

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/security/auth"
)

// issuer is a small OpenID provider.
type issuer struct {
	t   *testing.T
	url string

	mu    sync.Mutex // guards what follows
	keys  []ed25519.PrivateKey
	asked int
	down  bool
}

func newIssuer(t *testing.T) *issuer {
	i := &issuer{t: t}
	i.rotate()
	s := httptest.NewServer(i)
	t.Cleanup(s.Close)
	i.url = s.URL
	return i
}

// rotate signs by a new key from now on.
func (i *issuer) rotate() {
	_, key, err := ed25519.GenerateKey(nil)
	require.NoError(i.t, err)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = []ed25519.PrivateKey{key}
}

func (i *issuer) set(down bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.down = down
}

func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.asked++
	var answer any
	switch {
	case i.down:
		w.WriteHeader(http.StatusBadGateway)
		return
	case r.URL.Path == "/.well-known/openid-configuration":
		answer = map[string]any{"issuer": i.url, "jwks_uri": i.url + "/keys", "id_token_signing_alg_values_supported": []string{"EdDSA", "HS256", "none"}}
	default:
		public, _ := i.keys[0].Public().(ed25519.PublicKey)
		answer = map[string]any{"keys": []any{map[string]string{"kty": "OKP", "crv": "Ed25519", "kid": i.kid(), "x": base64.RawURLEncoding.EncodeToString(public)}}}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer)
}

func (i *issuer) kid() string { return base64.RawURLEncoding.EncodeToString(i.keys[0][32:36]) }

// token has good claims, with those of more instead or beside them.
func (i *issuer) token(more map[string]any) string {
	return i.signed("EdDSA", more, func(text []byte) []byte { return ed25519.Sign(i.keys[0], text) })
}

func (i *issuer) signed(alg string, more map[string]any, sign func([]byte) []byte) string {
	claims := map[string]any{
		"iss": i.url, "aud": "triflow", "sub": "17", "exp": time.Now().Add(time.Hour).Unix(), "groups": []string{"all", "sre"}, "tenant": "acme",
	}
	maps.Copy(claims, more)
	part := func(v any) string {
		b, err := json.Marshal(v)
		require.NoError(i.t, err)
		return base64.RawURLEncoding.EncodeToString(b)
	}
	text := part(map[string]string{"alg": alg, "kid": i.kid()}) + "." + part(claims)
	return text + "." + base64.RawURLEncoding.EncodeToString(sign([]byte(text)))
}

// trusting lets those in that i vouches for, by a claim for their roles.
func trusting(t *testing.T, i *issuer, claim string) *auth.Control {
	return opened(t, `
issuers:
  - url: `+i.url+`
    audience: triflow
    role_claim: `+claim+`
    roles: {sre: operate, developers: read, collectors: send}
    tenant_claim: tenant
`)
}

func TestTheClaimsOfAnIssuerGiveRoleAndTenant(t *testing.T) {
	i := newIssuer(t)
	for name, c := range map[string]struct {
		claim string
		more  map[string]any
		want  auth.Caller
	}{
		"a list":               {"groups", nil, auth.Caller{Name: "17", Role: auth.Operate, Tenant: "acme"}},
		"several roles":        {"groups", map[string]any{"groups": []string{"developers", "collectors"}}, auth.Caller{Name: "17", Role: auth.Read | auth.Send, Tenant: "acme"}},
		"one text":             {"groups", map[string]any{"groups": "developers"}, auth.Caller{Name: "17", Role: auth.Read, Tenant: "acme"}},
		"one text with spaces": {"groups", map[string]any{"groups": "not sre"}, auth.Caller{Name: "17", Tenant: "acme"}},
		"a scope":              {"scope", map[string]any{"scope": "openid sre"}, auth.Caller{Name: "17", Role: auth.Operate, Tenant: "acme"}},
		"a claim within":       {"realm_access.roles", map[string]any{"realm_access": map[string]any{"roles": []string{"sre"}}}, auth.Caller{Name: "17", Role: auth.Operate, Tenant: "acme"}},
		"a name":               {"groups", map[string]any{"preferred_username": "ann"}, auth.Caller{Name: "ann", Role: auth.Operate, Tenant: "acme"}},
		"no tenant":            {"groups", map[string]any{"groups": []string{"collectors"}, "tenant": nil}, auth.Caller{Name: "17"}},
		"other types":          {"groups", map[string]any{"groups": []any{1, nil, map[string]any{}}, "tenant": 5}, auth.Caller{Name: "17"}},
		"no role":              {"none.of.them", nil, auth.Caller{Name: "17", Tenant: "acme"}},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := trusting(t, i, c.claim).Identify(t.Context(), "Bearer "+i.token(c.more))
			require.NoError(t, err)
			require.Equal(t, c.want, got)
		})
	}
}

func TestATokenThatAnIssuerDoesNotVouchForIsRefused(t *testing.T) {
	i, other := newIssuer(t), newIssuer(t)
	public := i.keys[0][32:]
	for name, token := range map[string]string{
		"expired":           i.token(map[string]any{"exp": time.Now().Add(-time.Minute).Unix()}),
		"without an end":    i.token(map[string]any{"exp": nil}),
		"not yet good":      i.token(map[string]any{"nbf": time.Now().Add(time.Hour).Unix()}),
		"for others":        i.token(map[string]any{"aud": "mail"}),
		"for nobody":        i.token(map[string]any{"aud": nil}),
		"of another issuer": other.token(nil),
		"signed by another": other.token(map[string]any{"iss": i.url}),
		"not signed":        i.signed("none", nil, func([]byte) []byte { return nil }),
		"signed by the public key": i.signed("HS256", nil, func(text []byte) []byte {
			h := hmac.New(sha256.New, public)
			h.Write(text)
			return h.Sum(nil)
		}),
		"cut off": i.token(nil)[:100],
	} {
		t.Run(name, func(t *testing.T) {
			_, err := trusting(t, i, "groups").Identify(t.Context(), "Bearer "+token)
			require.Equal(t, codes.Unauthenticated, status.Code(err), "%v", err)
		})
	}
}

func TestNewKeysOfAnIssuerAreFetched(t *testing.T) {
	i := newIssuer(t)
	c := trusting(t, i, "groups")
	for range 3 {
		_, err := c.Identify(t.Context(), "Bearer "+i.token(nil))
		require.NoError(t, err)
		i.rotate()
	}
}

func TestAnIssuerThatDoesNotAnswerLetsNobodyNewInAndTellsThemToComeAgain(t *testing.T) {
	i := newIssuer(t)
	c := trusting(t, i, "groups")
	i.set(true)
	_, err := c.Identify(t.Context(), "Bearer "+i.token(nil))
	require.Equal(t, codes.Unavailable, status.Code(err))
	i.set(false)
	known := i.token(nil)
	_, err = c.Identify(t.Context(), "Bearer "+known)
	require.NoError(t, err)
	i.set(true)
	i.rotate()
	_, err = c.Identify(t.Context(), "Bearer "+i.token(nil))
	require.Equal(t, codes.Unavailable, status.Code(err))
	_, err = c.Identify(t.Context(), "Bearer "+known)
	require.NoError(t, err)
}

func TestTokensOfUnknownKeysDoNotFloodTheIssuer(t *testing.T) {
	i, other := newIssuer(t), newIssuer(t)
	c := trusting(t, i, "groups")
	start := time.Now()
	for n := range 200 {
		_, err := c.Identify(t.Context(), "Bearer "+other.token(map[string]any{"iss": i.url, "sub": strconv.Itoa(n)}))
		require.Error(t, err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	require.LessOrEqual(t, i.asked, 6+int(time.Since(start)/time.Second))
}
