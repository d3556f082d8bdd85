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

// PeerName is the DNS name that the certificate of each process of a system has to have. Processes come and go at any
// address, so it says what they are and not where.
const PeerName = "triflow"

// Peers is TLS among the processes of one system, in both directions: each shows a certificate of PeerName that their
// authority has signed. nil is plain text. Many goroutines may use it.
type Peers struct {
	keys *reload.Value[*tls.Config]
}

// OpenPeers reads the files for the first time: all of them, or none, which gives nil. warn is as in Files.Open.
func OpenPeers(f Files, warn func(error)) (*Peers, error) {
	if f == (Files{}) {
		return nil, nil
	}
	if f.CA == "" || f.Cert == "" || f.Key == "" {
		return nil, fmt.Errorf("authority %q, certificate %q and key %q: want all or none", f.CA, f.Cert, f.Key)
	}
	keys, err := f.Open(func(c *tls.Config, authorities *x509.CertPool) {
		c.ServerName, c.RootCAs, c.ClientCAs = PeerName, authorities, authorities
		c.ClientAuth, c.VerifyConnection = tls.RequireAndVerifyClientCert, named
		c.NextProtos = []string{"h2"}   // health checks of others ask for it
		c.SessionTicketsDisabled = true // a session taken up again would outlive the trust in who signed the certificate
	}, warn)
	if err != nil {
		return nil, err
	}
	return &Peers{keys}, nil
}

// named refuses who has a certificate of the authority for something else. Go checks the name of servers only.
func named(s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 0 {
		return errors.New("no certificate")
	}
	return s.PeerCertificates[0].VerifyHostname(PeerName)
}

// Listen listens on an address, host:port. Whoever serves the connections makes the handshake.
func (p *Peers) Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil || p == nil {
		return l, err
	}
	return tls.NewListener(l, &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return p.keys.Get(), nil },
	}), nil
}

// Dial connects to the address of another process. Both have shown who they are when it returns.
func (p *Peers) Dial(ctx context.Context, address string) (net.Conn, error) {
	if p == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	return (&tls.Dialer{Config: p.keys.Get()}).DialContext(ctx, "tcp", address)
}
