package unary

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/security/certificate/authority"
)

// halves sends what is written in two parts when it is slow, with a pause in which a beat ends the server's read.
type halves struct {
	net.Conn
	slow bool
}

func (h *halves) Write(b []byte) (int, error) {
	if !h.slow {
		return h.Conn.Write(b)
	}
	n, err := h.Conn.Write(b[:len(b)/2])
	if err != nil {
		return n, err
	}
	time.Sleep(beatTime + time.Second)
	rest, err := h.Conn.Write(b[n:])
	return n + rest, err
}

// overTLS runs f with a server in memory that wants TLS, and what clients need for it.
func overTLS(t *testing.T, f func(t *testing.T, p *pipes, trust *tls.Config)) {
	synctest.Test(t, func(t *testing.T) {
		a := authority.New(t, "acme")
		pair, err := tls.X509KeyPair(a.Sign("server"))
		require.NoError(t, err)
		p := newPipes()
		serve(t, &service{}, tls.NewListener(p, &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2"}}), limits())
		trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "server", NextProtos: []string{"h2"}}
		trust.RootCAs.AddCert(a.Cert)
		f(t, p, trust)
	})
}

func TestARecordOfTLSMayComeInPartsOverBeats(t *testing.T) {
	overTLS(t, func(t *testing.T, p *pipes, trust *tls.Config) {
		way := &halves{Conn: p.dial()}
		conn := tls.Client(way, trust)
		require.NoError(t, conn.HandshakeContext(t.Context()))
		c := connect(t, conn)
		c.echoed(t, 1)
		way.slow = true
		c.echoed(t, 3)
	})
}

func TestWhoMakesNoHandshakeIsLetGo(t *testing.T) {
	overTLS(t, func(t *testing.T, p *pipes, _ *tls.Config) {
		conn := p.dial()
		start := time.Now()
		_, err := io.Copy(io.Discard, conn)
		require.NoError(t, err)
		require.Equal(t, 2*beatTime, time.Since(start))
	})
}
