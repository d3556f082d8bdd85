package certificate

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
)

// PeerName is the DNS name required in the certificate of every Triflow process. A fixed name is
// used because instance addresses are dynamic.
const PeerName = "triflow"

// ErrNotLoopback is the error for plaintext traffic between hosts. Its text follows an address.
var ErrNotLoopback = errors.New("is not a loopback address, so the services must authenticate each other; " +
	`generate a secret with "openssl rand -hex 32" and set it as TRIFLOW_INTERNAL_SECRET (--internal-secret) on every service, ` +
	"or set --internal-tls-ca-file, --internal-tls-cert-file and --internal-tls-key-file")

// PeerTLS provides mutual TLS between services. Both sides must present a certificate for PeerName
// signed by the CA. A nil PeerTLS uses plaintext, and listens only on loopback addresses. It is safe
// for concurrent use.
type PeerTLS struct {
	config func() *tls.Config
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

	config, err := f.Load(configurePeerTLS, warn)
	if err != nil {
		return nil, err
	}
	return &PeerTLS{config: config.Get}, nil
}

func configurePeerTLS(c *tls.Config, caPool *x509.CertPool) {
	c.ServerName = PeerName
	c.RootCAs = caPool
	c.ClientCAs = caPool
	c.ClientAuth = tls.RequireAndVerifyClientCert
	c.VerifyConnection = verifyPeerName
	c.NextProtos = []string{"h2"}   // required by gRPC clients, such as health probes
	c.SessionTicketsDisabled = true // resumed sessions would bypass a CA change
}

// verifyPeerName checks the name in the peer's certificate, which crypto/tls does only for servers.
func verifyPeerName(s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 0 {
		return errors.New("no certificate")
	}
	return s.PeerCertificates[0].VerifyHostname(PeerName)
}

// Listen listens on a TCP address. The handshake runs on the first use of an accepted connection. If p
// is nil, it returns ErrNotLoopback for an address that other hosts can reach.
func (p *PeerTLS) Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}

	if p != nil {
		return tls.NewListener(l, &tls.Config{
			MinVersion:         tls.VersionTLS12,
			GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return p.config(), nil },
		}), nil
	}

	if bound, isTCP := l.Addr().(*net.TCPAddr); !isTCP || !bound.IP.IsLoopback() {
		return nil, errors.Join(fmt.Errorf("%s %w", address, ErrNotLoopback), l.Close())
	}

	return l, nil
}

// Dial connects to another process and completes the handshake.
func (p *PeerTLS) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil || p == nil {
		return conn, err
	}

	return p.Handshake(ctx, conn)
}

// Handshake runs the client's handshake on conn, and closes conn if that fails. p must not be nil.
func (p *PeerTLS) Handshake(ctx context.Context, conn net.Conn) (net.Conn, error) {
	secured := tls.Client(conn, p.config())

	err := secured.HandshakeContext(ctx)
	if err == nil {
		return secured, nil
	}

	_ = conn.Close() // the handshake error is the cause

	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, isPlaintext := errors.AsType[tls.RecordHeaderError](err)

	if isUntrusted || isPlaintext {
		return nil, fmt.Errorf("%w; every service needs the same --internal-secret, or a valid certificate of the same CA", err)
	}

	return nil, err
}
