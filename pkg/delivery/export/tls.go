package export

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/triflow/triflow/pkg/config/reload"
	"github.com/triflow/triflow/pkg/security/certificate"
)

// TLS configures a grpcs or https endpoint. The zero value uses the system roots and no client
// certificate. Files are PEM-encoded and are reloaded for new connections when they change.
type TLS struct {
	// CAFile is a CA bundle that replaces the system roots.
	CAFile string `yaml:"ca_file"`
	// CertFile and KeyFile are the client certificate chain and its private key.
	CertFile string `yaml:"cert_file"`
	KeyFile  string `yaml:"key_file"`
	// ServerName overrides the host name expected in the server's certificate.
	ServerName string `yaml:"server_name"`
	// InsecureSkipVerify is always rejected, because it would expose telemetry and credentials.
	InsecureSkipVerify bool `yaml:"insecure_skip_verify"`
}

func (t TLS) validate() error {
	switch {
	case t.InsecureSkipVerify:
		return errors.New("tls.insecure_skip_verify is not supported; set ca_file and, if needed, server_name")
	case (t.CertFile == "") != (t.KeyFile == ""):
		return fmt.Errorf("tls.cert_file and key_file must be set together, got %q and %q", t.CertFile, t.KeyFile)
	}
	return nil
}

type reloadingTLS = reload.Value[*tls.Config]

// loadTLS loads the certificate files. protocols are the ALPN protocols in order of preference.
func loadTLS(t TLS, deps Deps, protocols ...string) (*reloadingTLS, error) {
	files := certificate.Files{CA: t.CAFile, Cert: t.CertFile, Key: t.KeyFile}
	k, err := files.Load(func(c *tls.Config, caPool *x509.CertPool) {
		c.ServerName, c.NextProtos, c.RootCAs = t.ServerName, protocols, caPool
	}, func(err error) {
		deps.Log.Warn("failed to reload certificates; keeping the previous ones", "error", err)
	})
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	return k, nil
}

// reloadingCredentials uses the current TLS configuration for each gRPC connection.
type reloadingCredentials struct {
	credentials.TransportCredentials // only describes the protocol
	config                           *reloadingTLS
}

// ClientHandshake implements credentials.TransportCredentials.
func (rc reloadingCredentials) ClientHandshake(ctx context.Context, authority string, c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(rc.config.Get()).ClientHandshake(ctx, authority, c)
}

// Clone implements credentials.TransportCredentials.
func (rc reloadingCredentials) Clone() credentials.TransportCredentials { return rc }
