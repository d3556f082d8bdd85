package auth

import (
	"context"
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
)

// Deps is what a Control is given.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// LookupEnv gives the variables that the file names.
	LookupEnv func(name string) (value string, ok bool)
}

// lookEvery is how often requests look at the file of callers at most, and with it how long a token that is taken out of
// the file may still be used.
const lookEvery = time.Second

// Control is of the doors of a process. Many goroutines may use it.
type Control struct {
	keys    *reload.Value[*tls.Config] // nil for plain text
	callers *reload.Value[*callers]    // nil when everybody may come
	refused metric.Int64Counter
}

// New reads the files for the first time. Without any it gives nil, which is open.
func New(cfg Config, deps Deps) (*Control, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg == (Config{}) {
		return nil, nil
	}
	c := new(Control)
	var err error
	if c.refused, err = deps.Meter.Int64Counter("triflow.access.refused", metric.WithUnit("{request}"),
		metric.WithDescription("Requests refused for who made them, by reason.")); err != nil {
		return nil, fmt.Errorf("make instrument: %w", err)
	}
	warn := func(what string) func(error) {
		return func(err error) {
			deps.Log.Error(what+" not read again, what was read before stays in force", "error", err)
		}
	}
	if cfg.CertFile != "" {
		files := certificate.Files{CA: cfg.ClientCAFile, Cert: cfg.CertFile, Key: cfg.KeyFile}
		if c.keys, err = files.Open(serverSide, warn("certificates")); err != nil {
			return nil, fmt.Errorf("tls: %w", err)
		}
	}
	if cfg.File != "" {
		var issuers map[string]*issuer // of the latest file that was good
		if c.callers, err = reload.New(func(read reload.Read) (*callers, error) {
			now, err := readCallers(cfg.File, read, deps, issuers)
			if err == nil {
				issuers = now.issuers
			}
			return now, err
		}, warn("access"), lookEvery); err != nil {
			return nil, fmt.Errorf("access: %w", err)
		}
	}
	return c, nil
}

// serverSide finishes the configuration of a server.
func serverSide(c *tls.Config, clients *x509.CertPool) {
	c.NextProtos = []string{"h2", "http/1.1"}
	if clients != nil {
		c.ClientCAs, c.ClientAuth = clients, tls.RequireAndVerifyClientCert
		c.SessionTicketsDisabled = true // a session taken up again would outlive the trust in who signed the certificate
	}
}

// Listen listens on an address, host:port. Its connections are *tls.Conn if there are certificates; who serves them makes the
// handshake.
func (c *Control) Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return c.Secure(l), nil
}

// Secure is Listen for a listener that is there.
func (c *Control) Secure(l net.Listener) net.Listener {
	if !c.Encrypts() {
		return l
	}
	return tls.NewListener(l, &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.keys.Get(), nil },
	})
}

// Encrypts tells whether Listen gives TLS.
func (c *Control) Encrypts() bool { return c != nil && c.keys != nil }

// Guards tells whether callers need a token.
func (c *Control) Guards() bool { return c != nil && c.callers != nil }

// Identify gives who an Authorization header stands for. It may ask an issuer, for as long as issuerTime. The error is a
// *Refusal. It is not to be asked where Guards is false.
func (c *Control) Identify(ctx context.Context, authorization string) (Caller, error) {
	caller, err := c.identify(ctx, authorization)
	return caller, c.count(ctx, err)
}

func (c *Control) identify(ctx context.Context, authorization string) (Caller, error) {
	scheme, token, _ := strings.Cut(authorization, " ")
	if token = strings.Trim(token, " "); !strings.EqualFold(scheme, "bearer") || token == "" {
		return Caller{}, errNoToken
	}
	return c.callers.Get().find(ctx, token)
}

// Permit is nil if the caller may do what needs a role, and else a *Refusal.
func (c *Control) Permit(ctx context.Context, caller Caller, need Role) error {
	if caller.Role.May(need) {
		return nil
	}
	return c.count(ctx, &Refusal{"role", codes.PermissionDenied, fmt.Sprintf("%s has the role %q, want %s", caller.Name, caller.Role, need)})
}

// Sender gives the tenant as which a request is sent: that of its token. One that says another is refused, by a *Refusal. Where
// Guards is false, the request says it.
func (c *Control) Sender(ctx context.Context, authorization, tenant string) (string, error) {
	if !c.Guards() {
		return tenant, nil
	}
	caller, err := c.Identify(ctx, authorization)
	if err != nil {
		return "", err
	}
	if err := c.Permit(ctx, caller, Send); err != nil {
		return "", err
	}
	if tenant != "" && tenant != caller.Tenant {
		return "", c.count(ctx, &Refusal{"tenant", codes.PermissionDenied, fmt.Sprintf("%s sends as tenant %q, not as %.100q", caller.Name, caller.Tenant, tenant)})
	}
	return caller.Tenant, nil
}

// count notes a refusal, and gives it back.
func (c *Control) count(ctx context.Context, err error) error {
	if no := new(Refusal); errors.As(err, &no) {
		c.refused.Add(ctx, 1, metric.WithAttributes(attribute.String("reason", no.Reason)))
	}
	return err
}
