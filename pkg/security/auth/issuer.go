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
	"github.com/triflow/triflow/pkg/security/certificate"
)

const (
	issuerTime  = 3 * time.Second  // to ask an issuer
	issuerRest  = 10 * time.Second // not to ask one that let us wait in vain
	issuerBurst = 5                // questions to an issuer at once; then one a second
	mostVouched = 10_000           // tokens that an issuer has vouched for and that are remembered
)

// signedBy are the ways to sign that need no secret here. What an issuer offers beyond is not taken.
var signedBy = []string{
	oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.EdDSA,
}

// issuerConfig is an issuer of the file.
type issuerConfig struct {
	URL      string `yaml:"url"`
	Audience string `yaml:"audience"`
	CAFile   string `yaml:"ca_file"`
	// RoleClaim has values that Roles gives a role; a caller has all that he has a value for.
	RoleClaim   string            `yaml:"role_claim"`
	Roles       map[string]string `yaml:"roles"`
	TenantClaim string            `yaml:"tenant_claim"`
}

// issuer vouches for callers by the JSON Web Tokens that it signs (OpenID Connect Discovery 1.0).
type issuer struct {
	issuerConfig
	authorities *x509.CertPool
	roles       map[string]Role
	client      *http.Client
	now         func() time.Time
	log         *slog.Logger
	asking      sync.Mutex                           // held to make the verifier
	verifier    atomic.Pointer[oidc.IDTokenVerifier] // nil until the issuer has answered
	failing     atomic.Bool                          // to say it once
	rests       atomic.Int64                         // until when it is not asked, in Unix ns

	mu      sync.Mutex // guards vouched
	vouched map[digest]vouched
}

// vouched is who a token stands for, and until when.
type vouched struct {
	Caller
	until time.Time
}

// newIssuer checks the settings; the issuer is asked when the first token comes.
func newIssuer(c issuerConfig, read reload.Read, deps Deps) (*issuer, error) {
	i := &issuer{issuerConfig: c, roles: make(map[string]Role), now: deps.Now, log: deps.Log, vouched: make(map[digest]vouched)}
	u, err := url.Parse(c.URL)
	local := err == nil && u.Scheme == "http" && (u.Hostname() == "127.0.0.1" || u.Hostname() == "localhost")
	switch {
	case err != nil || u.Host == "" || u.Scheme != "https" && !local:
		return nil, fmt.Errorf("url: %q, want https://…, or http:// of this machine", c.URL)
	case c.Audience == "":
		return nil, errors.New("audience: empty, want the one that tokens for Triflow have")
	case c.RoleClaim == "" || len(c.Roles) == 0:
		return nil, errors.New("role_claim, roles: empty, want a claim and the role of each of its values")
	}
	for value, name := range c.Roles {
		role, err := ParseRole(name)
		if err != nil {
			return nil, fmt.Errorf("roles[%q]: %w", value, err)
		}
		if role == Send && c.TenantClaim == "" {
			return nil, errors.New("tenant_claim: empty, want the claim that has the tenant of who sends")
		}
		i.roles[value] = role
	}
	authorities, err := certificate.Authorities(read, c.CAFile)
	if err != nil {
		return nil, fmt.Errorf("ca_file: %w", err)
	}
	i.authorities = authorities
	trust := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: authorities}
	i.client = &http.Client{Timeout: issuerTime, Transport: &polite{
		next:  &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: trust, DisableKeepAlives: true, ForceAttemptHTTP2: true},
		limit: rate.NewLimiter(rate.Every(time.Second), issuerBurst),
	}}
	return i, nil
}

// orSame gives the one of before, with all that it has learnt, if no setting has changed.
func (i *issuer) orSame(before *issuer) *issuer {
	if before != nil && reflect.DeepEqual(before.issuerConfig, i.issuerConfig) && before.authorities.Equal(i.authorities) {
		return before
	}
	return i
}

// resting tells that the issuer is not to be asked: a connection waits for the answer, and with it all who share it.
func (i *issuer) resting() bool { return i.now().UnixNano() < i.rests.Load() }

// identify gives who a token stands for, whose digest is d.
func (i *issuer) identify(ctx context.Context, d digest, token string) (Caller, error) {
	i.mu.Lock()
	v, known := i.vouched[d]
	i.mu.Unlock()
	if known && i.now().Before(v.until) {
		return v.Caller, nil
	}
	if i.resting() {
		return Caller{}, errIssuer
	}
	ctx, cancel := context.WithTimeout(ctx, issuerTime)
	defer cancel()
	got, err := i.verify(ctx, token)
	if err != nil {
		return Caller{}, err
	}
	var claims map[string]any
	if err := got.Claims(&claims); err != nil {
		return Caller{}, errUnknown
	}
	caller := i.caller(got.Subject, claims)
	i.mu.Lock()
	defer i.mu.Unlock()
	if len(i.vouched) >= mostVouched {
		clear(i.vouched) // they are looked at again
	}
	i.vouched[d] = vouched{caller, got.Expiry}
	return caller, nil
}

// verify checks signature, issuer, audience and times.
func (i *issuer) verify(ctx context.Context, token string) (*oidc.IDToken, error) {
	verifier, err := i.discover(ctx)
	if err != nil {
		return nil, err
	}
	var noKeys error
	got, err := verifier.Verify(context.WithValue(ctx, noKeysKey{}, &noKeys), token)
	expired := new(oidc.TokenExpiredError)
	switch {
	case noKeys != nil:
		return nil, i.silent(noKeys)
	case errors.As(err, &expired):
		return nil, errExpired
	case err != nil:
		i.log.Debug("token not taken", "issuer", i.URL, "error", err)
		return nil, errUnknown
	}
	i.failing.Store(false)
	return got, nil
}

// discover asks the issuer for what its tokens are checked with. Who comes meanwhile waits for that answer.
func (i *issuer) discover(ctx context.Context) (*oidc.IDTokenVerifier, error) {
	if known := i.verifier.Load(); known != nil {
		return known, nil
	}
	i.asking.Lock()
	defer i.asking.Unlock()
	if known := i.verifier.Load(); known != nil {
		return known, nil
	}
	if i.resting() {
		return nil, errIssuer
	}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, i.client), i.URL)
	if err != nil {
		return nil, i.silent(err)
	}
	var at struct {
		Keys string `json:"jwks_uri"`
	}
	if err := provider.Claims(&at); err != nil {
		return nil, i.silent(err)
	}
	keys := oidc.NewRemoteKeySet(oidc.ClientContext(context.Background(), i.client), at.Keys)
	verifier := oidc.NewVerifier(i.URL, honest{keys}, &oidc.Config{ClientID: i.Audience, SupportedSigningAlgs: signedBy, Now: i.now})
	i.verifier.Store(verifier)
	return verifier, nil
}

// silent is the refusal for an issuer that does not answer as it should.
func (i *issuer) silent(err error) error {
	var waited interface{ Timeout() bool }
	if errors.As(err, &waited) && waited.Timeout() {
		i.rests.Store(i.now().Add(issuerRest).UnixNano())
	}
	if !i.failing.Swap(true) {
		i.log.Warn("issuer of tokens does not answer", "issuer", i.URL, "error", err)
	}
	return errIssuer
}

// honest tells a key set that could not be read from a signature that is wrong, which the verifier does not.
type honest struct{ oidc.KeySet }

type noKeysKey struct{}

// VerifySignature implements oidc.KeySet.
func (h honest) VerifySignature(ctx context.Context, token string) ([]byte, error) {
	payload, err := h.KeySet.VerifySignature(ctx, token)
	unread := err != nil && strings.HasPrefix(err.Error(), "fetching keys ") // as go-oidc says, whatever was wrong with the answer
	if to, ok := ctx.Value(noKeysKey{}).(*error); ok && (unread || ctx.Err() != nil) {
		*to = err
	}
	return payload, err
}

// polite asks an issuer no more often than it has to take: anybody can send a token with a key that is not known. Answers that are none
// are errors.
type polite struct {
	next  http.RoundTripper
	limit *rate.Limiter
}

// RoundTrip implements http.RoundTripper.
func (p *polite) RoundTrip(r *http.Request) (*http.Response, error) {
	if !p.limit.Allow() {
		return nil, errors.New("asked too often")
	}
	resp, err := p.next.RoundTrip(r)
	if err == nil && resp.StatusCode >= http.StatusBadRequest {
		return nil, errors.Join(fmt.Errorf("it answers %s", resp.Status), resp.Body.Close())
	}
	return resp, err
}
