package certificate

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/triflow/triflow/pkg/config/reload"
)

// PeerName is the DNS name required in the certificate of every Triflow process. A fixed name is
// used because instance addresses are dynamic.
const PeerName = "triflow"

// PeerTLS provides mutual TLS between services. Both sides must present a certificate for PeerName
// signed by the CA. A nil PeerTLS uses plaintext. It is safe for concurrent use.
type PeerTLS struct {
	config *reload.Value[*tls.Config]
}

// LoadPeerTLS requires all three files, or none, in which case it returns nil. See Files.Load for
// warn.
func LoadPeerTLS(f Files, warn func(error)) (*PeerTLS, error) {
	if f == (Files{}) {
		return nil, nil
	}
	if f.CA == "" || f.Cert == "" || f.Key == "" {
		return nil, fmt.Errorf("CA, certificate and key files must be set together, got %q, %q and %q", f.CA, f.Cert, f.Key)
	}

	config, err := f.Load(func(c *tls.Config, caPool *x509.CertPool) {
		c.ServerName, c.RootCAs, c.ClientCAs = PeerName, caPool, caPool
		c.ClientAuth, c.VerifyConnection = tls.RequireAndVerifyClientCert, verifyPeerName
		c.NextProtos = []string{"h2"}   // required by external gRPC health checks
		c.SessionTicketsDisabled = true // resumed sessions would bypass a CA change
	}, warn)
	if err != nil {
		return nil, err
	}
	return &PeerTLS{config}, nil
}

// verifyPeerName checks the name in the peer's certificate, which crypto/tls does only for servers.
func verifyPeerName(s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 0 {
		return errors.New("no certificate")
	}
	return s.PeerCertificates[0].VerifyHostname(PeerName)
}

// Listen listens on a TCP address. The handshake runs on the first use of an accepted connection.
func (p *PeerTLS) Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil || p == nil {
		return l, err
	}
	return tls.NewListener(l, &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return p.config.Get(), nil },
	}), nil
}

// Dial connects to another process and completes the handshake.
func (p *PeerTLS) Dial(ctx context.Context, address string) (net.Conn, error) {
	if p == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	return (&tls.Dialer{Config: p.config.Get()}).DialContext(ctx, "tcp", address)
}
