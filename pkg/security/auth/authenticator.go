package auth

import (
	"cmp"
	"context"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc/codes"

	"github.com/triflow/triflow/pkg/config/reload"
	"github.com/triflow/triflow/pkg/security/certificate"
	"github.com/triflow/triflow/pkg/tenant"
)

// Deps holds the dependencies of an Authenticator.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// LookupEnv resolves the environment variables referenced by the auth file.
	LookupEnv func(name string) (value string, ok bool)
	// Shared is required for sessions and for the generated token.
	Shared SharedState
	// DemoToken, unless it is empty, has the Send role in the default tenant, besides the tokens of
	// the auth file.
	DemoToken string
}

// SharedState is the state that all processes share. authstate.State implements it.
type SharedState interface {
	// Token returns the generated token, or "" while it is not known.
	Token() string
	// IsRevoked reports whether a session has been ended, or returns an error if that is not known.
	IsRevoked(ctx context.Context, id string, start time.Time) (bool, error)
	// Revoke ends a session.
	Revoke(ctx context.Context, id string, start time.Time)
}

// credentialSource returns the current credentials.
type credentialSource interface{ Get() *credentials }

// reloadInterval is how often the auth file is checked, and thus how long a revoked token stays
// valid.
const reloadInterval = time.Second

// Authenticator secures the public listeners of a process. It is safe for concurrent use.
type Authenticator struct {
	tlsConfig   *reload.Value[*tls.Config] // nil if TLS is disabled
	credentials credentialSource           // nil if authentication is disabled
	shared      SharedState
	demoToken   string
	rejected    metric.Int64Counter
	now         func() time.Time
}

// New loads the configured files. For the zero Config it returns nil, which allows all requests.
func New(cfg Config, deps Deps) (*Authenticator, error) {
	if cfg == (Config{}) {
		return nil, nil
	}

	return newAuthenticator(cfg, deps)
}

func newAuthenticator(cfg Config, deps Deps) (*Authenticator, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	c := &Authenticator{now: deps.Now, shared: deps.Shared, demoToken: deps.DemoToken}
	var err error
	if c.rejected, err = deps.Meter.Int64Counter("triflow.auth.rejected", metric.WithUnit("{request}"),
		metric.WithDescription("Requests rejected by authentication or authorization, by reason.")); err != nil {
		return nil, fmt.Errorf("create metric: %w", err)
	}

	warn := func(name string) func(error) {
		return func(err error) {
			deps.Log.Error("reload failed; keeping the previous configuration", "config", name, "error", err)
		}
	}
	if cfg.CertFile != "" {
		files := certificate.Files{CA: cfg.ClientCAFile, Cert: cfg.CertFile, Key: cfg.KeyFile}
		if c.tlsConfig, err = files.Load(configureServerTLS, warn("certificates")); err != nil {
			return nil, fmt.Errorf("tls: %w", err)
		}
	}
	if cfg.File != "" {
		var issuers map[string]*issuer // from the last successful load
		if c.credentials, err = reload.New(func(read reload.ReadFunc) (*credentials, error) {
			creds, err := loadCredentials(cfg.File, read, deps, issuers)
			if err == nil {
				issuers = creds.issuers
			}
			return creds, err
		}, warn("auth-file"), reloadInterval); err != nil {
			return nil, fmt.Errorf("auth-file: %w", err)
		}
	}
	return c, nil
}

func configureServerTLS(c *tls.Config, clients *x509.CertPool) {
	c.NextProtos = []string{"h2", "http/1.1"}
	if clients != nil {
		c.ClientCAs, c.ClientAuth = clients, tls.RequireAndVerifyClientCert
		c.SessionTicketsDisabled = true // resumed sessions would bypass a CA change
	}
}

// Listen listens on a TCP address. If TLS is enabled, accepted connections are *tls.Conn values
// whose handshake has not yet run.
func (a *Authenticator) Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return a.WrapListener(l), nil
}

// WrapListener adds TLS, if enabled, to an existing listener.
func (a *Authenticator) WrapListener(l net.Listener) net.Listener {
	if !a.TLSEnabled() {
		return l
	}
	return tls.NewListener(l, &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return a.tlsConfig.Get(), nil },
	})
}

// TLSEnabled reports whether listeners use TLS.
func (a *Authenticator) TLSEnabled() bool { return a != nil && a.tlsConfig != nil }

// RequiresToken reports whether clients need a token.
func (a *Authenticator) RequiresToken() bool { return a != nil && a.credentials != nil }

// IsEnabled reports whether clients need a token or a certificate.
func (a *Authenticator) IsEnabled() bool {
	return a.RequiresToken() || a.TLSEnabled() && a.tlsConfig.Get().ClientCAs != nil
}

// Authenticate returns the caller for an Authorization header, or an *Error. It may block for up to
// 3s while contacting an OIDC issuer. It must be called only if RequiresToken is true.
func (a *Authenticator) Authenticate(ctx context.Context, authorization string) (Caller, error) {
	caller, err := a.authenticate(ctx, authorization)
	return caller, a.countRejection(ctx, err)
}

func (a *Authenticator) authenticate(ctx context.Context, authorization string) (Caller, error) {
	token := BearerToken(authorization)
	if token == "" {
		return Caller{}, errNoToken
	}
	if subtle.ConstantTimeCompare([]byte(token), []byte(a.demoToken)) == 1 {
		return Caller{Name: "demo", Role: Send, Tenant: tenant.Default}, nil
	}

	// After a 401, a sender would discard its data, and a user would doubt a valid token.
	if a.HasGeneratedToken() && a.shared.Token() == "" {
		return Caller{}, errTokenUnavailable
	}

	return a.credentials.Get().authenticate(ctx, token)
}

// BearerToken returns the token in an Authorization header, or "" for any other scheme.
func BearerToken(authorization string) string {
	scheme, token, _ := strings.Cut(authorization, " ")
	if !strings.EqualFold(scheme, "bearer") {
		return ""
	}
	return strings.Trim(token, " ")
}

// Authorize returns an *Error unless the caller has the required role.
func (a *Authenticator) Authorize(ctx context.Context, caller Caller, required Role) error {
	if caller.Role.Includes(required) {
		return nil
	}
	if caller.Name != "" && caller.Tenant == "" {
		return a.countRejection(ctx, &Error{"tenant", codes.PermissionDenied, "the token of " + caller.Name + " has no valid tenant claim"})
	}

	return a.countRejection(ctx, &Error{"role", codes.PermissionDenied, fmt.Sprintf("%s has role %q, but %s is required", caller.Name, caller.Role, required)})
}

// AuthorizeRequest authenticates a request and returns its caller. It returns an *Error if the
// caller lacks the required role, or if requestedTenant is neither empty nor the caller's tenant.
// It must be called only if RequiresToken is true.
func (a *Authenticator) AuthorizeRequest(ctx context.Context, authorization, requestedTenant string, required Role) (Caller, error) {
	caller, err := a.Authenticate(ctx, authorization)
	if err != nil {
		return Caller{}, err
	}
	return a.AuthorizeTenant(ctx, caller, requestedTenant, required)
}

// AuthorizeTenant is like AuthorizeRequest for a caller that has been authenticated.
func (a *Authenticator) AuthorizeTenant(ctx context.Context, caller Caller, requestedTenant string, required Role) (Caller, error) {
	if err := a.Authorize(ctx, caller, required); err != nil {
		return Caller{}, err
	}
	if a.HasGeneratedToken() && tenant.Validate(requestedTenant) == nil {
		caller.Tenant = requestedTenant
	}
	if requestedTenant != "" && requestedTenant != caller.Tenant {
		return Caller{}, a.countRejection(ctx, &Error{"tenant", codes.PermissionDenied, fmt.Sprintf("%s belongs to tenant %q, but the request names another", caller.Name, caller.Tenant)})
	}
	return caller, nil
}

// AcceptsAnonymousSender reports whether a sender needs no token for a tenant. The empty name is the
// default tenant.
func (a *Authenticator) AcceptsAnonymousSender(requestedTenant string) bool {
	if a.HasGeneratedToken() {
		return requestedTenant == "" || requestedTenant == tenant.Default
	}

	return !a.RequiresToken()
}

// AuthorizeSender returns the tenant of a sender, or an *Error. With an auth file, it calls
// AuthorizeRequest for the Send role. Otherwise it returns requestedTenant, which may be empty or invalid.
func (a *Authenticator) AuthorizeSender(ctx context.Context, authorization, requestedTenant string) (string, error) {
	if a.AcceptsAnonymousSender(requestedTenant) {
		return requestedTenant, nil
	}

	if a.HasGeneratedToken() {
		if err := a.checkGeneratedToken(ctx, authorization, requestedTenant); err != nil {
			return "", err
		}

		return requestedTenant, nil
	}

	caller, err := a.AuthorizeRequest(ctx, authorization, requestedTenant, Send)
	return caller.Tenant, err
}

// SenderTenant is like AuthorizeSender but always returns a valid tenant or an error.
func (a *Authenticator) SenderTenant(ctx context.Context, authorization, requestedTenant string) (string, error) {
	id, err := a.AuthorizeSender(ctx, authorization, requestedTenant)
	if err != nil {
		return "", err
	}

	id = cmp.Or(id, tenant.Default)
	if err := tenant.Validate(id); err != nil {
		return "", &Error{"tenant", codes.InvalidArgument, err.Error()}
	}
	return id, nil
}

// HasClusterAccess reports whether the caller may access state that all tenants share, and that can
// therefore reveal their names and volumes. Only callers of the default tenant may, and they need
// the Operate role if the auth file allows other tenants.
func (a *Authenticator) HasClusterAccess(caller Caller) bool {
	if caller.Tenant != tenant.Default {
		return false
	}
	return !a.RequiresToken() || !a.credentials.Get().multiTenant || caller.Role.Includes(Operate)
}

// countRejection updates the metric if err is an *Error, and returns err.
func (a *Authenticator) countRejection(ctx context.Context, err error) error {
	if authErr := new(Error); errors.As(err, &authErr) {
		a.rejected.Add(ctx, 1, metric.WithAttributes(attribute.String("reason", authErr.Reason)))
	}
	return err
}
