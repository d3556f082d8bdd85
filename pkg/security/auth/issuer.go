package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/time/rate"

	"github.com/triflow/triflow/pkg/config/reload"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/security/certificate"
)

const (
	issuerTimeout   = 3 * time.Second
	issuerCooldown  = 10 * time.Second // no requests are sent for this long after a timeout
	issuerBurst     = 5                // burst size; the sustained rate is one request per second
	maxCachedTokens = 10_000           // per issuer
)

// signingAlgorithms allows only asymmetric algorithms, regardless of what the issuer advertises.
var signingAlgorithms = []string{
	oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.EdDSA,
}

// issuerConfig is an OIDC issuer in the auth file.
type issuerConfig struct {
	URL      string `yaml:"url"`
	Audience string `yaml:"audience"`
	CAFile   string `yaml:"ca_file"`
	// Roles maps values of RoleClaim to roles. A caller gets the union of all matches.
	RoleClaim   string            `yaml:"role_claim"`
	Roles       map[string]string `yaml:"roles"`
	TenantClaim string            `yaml:"tenant_claim"`
	// AgentDocumentsClaim names the claim that holds Caller.AgentDocuments.
	AgentDocumentsClaim string       `yaml:"agent_documents_claim"`
	Login               *loginConfig `yaml:"login"`
}

// clientID returns the audience of the ID tokens that a sign-in returns.
func (c issuerConfig) clientID() string {
	if c.Login != nil && c.Login.ClientID != "" {
		return c.Login.ClientID
	}
	return c.Audience
}

// discovered holds an issuer's metadata and the verifiers of its bearer tokens and ID tokens.
type discovered struct {
	provider                *oidc.Provider
	verifier, loginVerifier *oidc.IDTokenVerifier
}

// issuer verifies the JWTs of one provider, using OpenID Connect Discovery 1.0.
type issuer struct {
	issuerConfig
	caPool        *x509.CertPool
	roles         map[string]Role
	transport     http.RoundTripper
	client        *http.Client // rate-limited
	now           func() time.Time
	log           *slog.Logger
	discoverMu    sync.Mutex                 // serializes discovery
	discovered    atomic.Pointer[discovered] // nil until discovery succeeds
	failing       atomic.Bool                // suppresses repeated warnings
	cooldownUntil atomic.Int64               // Unix nanoseconds

	mu    sync.Mutex // guards cache
	cache map[digest]cachedCaller
}

type cachedCaller struct {
	Caller
	expiry time.Time
}

// newIssuer validates c. Discovery is deferred until the first token arrives.
func newIssuer(c issuerConfig, read reload.ReadFunc, deps Deps) (*issuer, error) {
	i := &issuer{issuerConfig: c, roles: make(map[string]Role), now: deps.Now, log: deps.Log, cache: make(map[digest]cachedCaller)}
	u, err := url.Parse(c.URL)
	switch {
	case err != nil || !isSecure(u):
		return nil, fmt.Errorf("url must use https, or http on localhost, got %q", settings.URL(c.URL))
	case c.Audience == "":
		return nil, errors.New("audience is required")
	case c.RoleClaim == "" || len(c.Roles) == 0:
		return nil, errors.New("role_claim and roles are required")
	}

	for value, name := range c.Roles {
		role, err := ParseRole(name)
		if err != nil {
			return nil, fmt.Errorf("roles[%q]: %w", value, err)
		}

		i.roles[value] = role
	}

	caPool, err := certificate.LoadCAPool(read, c.CAFile)
	if err != nil {
		return nil, fmt.Errorf("ca_file: %w", err)
	}

	i.caPool = caPool
	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: caPool}
	i.transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: tlsConfig, DisableKeepAlives: true, ForceAttemptHTTP2: true}
	i.client = &http.Client{Timeout: issuerTimeout, Transport: &rateLimitedTransport{
		next: i.transport, limit: rate.NewLimiter(rate.Every(time.Second), issuerBurst),
	}}
	return i, nil
}

// isSecure reports whether u uses HTTPS, or HTTP on the local machine.
func isSecure(u *url.URL) bool {
	switch u.Scheme {
	case "https":
		return u.Host != ""
	case "http":
		return u.Hostname() == "127.0.0.1" || u.Hostname() == "localhost"
	}
	return false
}

// reuseIfUnchanged returns previous, with its caches, if it has the same configuration, and else i.
func (i *issuer) reuseIfUnchanged(previous *issuer) *issuer {
	if previous != nil && reflect.DeepEqual(previous.issuerConfig, i.issuerConfig) && previous.caPool.Equal(i.caPool) {
		return previous
	}
	return i
}

// inCooldown reports whether to fail fast instead of making more requests wait for a timeout.
func (i *issuer) inCooldown() bool { return i.now().UnixNano() < i.cooldownUntil.Load() }

// authenticate returns the caller for a token with digest d.
func (i *issuer) authenticate(ctx context.Context, d digest, token string) (Caller, error) {
	i.mu.Lock()
	v, cached := i.cache[d]
	i.mu.Unlock()
	if cached && i.now().Before(v.expiry) {
		return v.Caller, nil
	}
	if i.inCooldown() {
		return Caller{}, errIssuerUnavailable
	}

	ctx, cancel := context.WithTimeout(ctx, issuerTimeout)
	defer cancel()

	metadata, err := i.discover(ctx)
	if err != nil {
		return Caller{}, err
	}

	idToken, err := i.verify(ctx, metadata.verifier, token)
	if err != nil {
		return Caller{}, err
	}
	var claims map[string]any
	if err := idToken.Claims(&claims); err != nil {
		return Caller{}, errInvalidToken
	}

	caller := i.caller(idToken.Subject, claims)
	i.mu.Lock()
	defer i.mu.Unlock()
	if len(i.cache) >= maxCachedTokens {
		clear(i.cache) // evicted tokens are verified again
	}

	i.cache[d] = cachedCaller{caller, idToken.Expiry}
	return caller, nil
}

// verify checks the signature, issuer, audience and validity period.
func (i *issuer) verify(ctx context.Context, verifier *oidc.IDTokenVerifier, token string) (*oidc.IDToken, error) {
	var fetchErr error
	idToken, err := verifier.Verify(context.WithValue(ctx, fetchErrorKey{}, &fetchErr), token)
	expired := new(oidc.TokenExpiredError)
	switch {
	case fetchErr != nil:
		return nil, i.unavailable(fetchErr)
	case errors.As(err, &expired):
		return nil, errExpired
	case err != nil:
		i.log.Debug("token rejected", "issuer", i.URL, "error", err)
		return nil, errInvalidToken
	}
	i.failing.Store(false)
	return idToken, nil
}

// discover fetches the issuer's metadata on first use. Concurrent callers wait for that request.
func (i *issuer) discover(ctx context.Context) (*discovered, error) {
	if cached := i.discovered.Load(); cached != nil {
		return cached, nil
	}
	i.discoverMu.Lock()
	defer i.discoverMu.Unlock()
	if cached := i.discovered.Load(); cached != nil {
		return cached, nil
	}
	if i.inCooldown() {
		return nil, errIssuerUnavailable
	}

	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, i.client), i.URL)
	if err != nil {
		return nil, i.unavailable(err)
	}
	var metadata struct {
		Keys string `json:"jwks_uri"`
	}
	if err := provider.Claims(&metadata); err != nil {
		return nil, i.unavailable(err)
	}

	keys := oidc.NewRemoteKeySet(oidc.ClientContext(context.Background(), i.client), metadata.Keys)
	verifier := func(audience string) *oidc.IDTokenVerifier {
		return oidc.NewVerifier(i.URL, fetchErrorKeySet{keys}, &oidc.Config{ClientID: audience, SupportedSigningAlgs: signingAlgorithms, Now: i.now})
	}
	d := &discovered{provider: provider, verifier: verifier(i.Audience), loginVerifier: verifier(i.clientID())}
	i.discovered.Store(d)
	return d, nil
}

// unavailable records a failed request to the issuer and returns errIssuerUnavailable.
func (i *issuer) unavailable(err error) error {
	var timeoutErr interface{ Timeout() bool }
	if errors.As(err, &timeoutErr) && timeoutErr.Timeout() {
		i.cooldownUntil.Store(i.now().Add(issuerCooldown).UnixNano())
	}
	if !i.failing.Swap(true) {
		i.log.Warn("OIDC issuer is unavailable", "issuer", i.URL, "error", err)
	}
	return errIssuerUnavailable
}

// fetchErrorKeySet reports key fetch errors through the context, because the verifier does not
// distinguish them from invalid signatures.
type fetchErrorKeySet struct{ oidc.KeySet }

type fetchErrorKey struct{}

// VerifySignature implements oidc.KeySet.
func (s fetchErrorKeySet) VerifySignature(ctx context.Context, token string) ([]byte, error) {
	payload, err := s.KeySet.VerifySignature(ctx, token)
	fetchFailed := err != nil && strings.HasPrefix(err.Error(), "fetching keys ") // go-oidc's prefix for all fetch errors
	if to, ok := ctx.Value(fetchErrorKey{}).(*error); ok && (fetchFailed || ctx.Err() != nil) {
		*to = err
	}
	return payload, err
}

// rateLimitedTransport protects the issuer, since any client can trigger a key fetch with an
// unknown key ID. It also converts HTTP error statuses to errors.
type rateLimitedTransport struct {
	next  http.RoundTripper
	limit *rate.Limiter
}

// RoundTrip implements http.RoundTripper.
func (t *rateLimitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !t.limit.Allow() {
		return nil, errors.New("issuer request rate limit exceeded")
	}

	resp, err := t.next.RoundTrip(r)
	if err == nil && resp.StatusCode >= http.StatusBadRequest {
		return nil, errors.Join(fmt.Errorf("issuer returned %s", resp.Status), resp.Body.Close())
	}
	return resp, err
}
