package certificate_test

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/pkg/security/certificate"
)

func files(dir string) certificate.Files {
	return certificate.Files{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
}

// newPeer returns a PeerTLS with a certificate for name.
func newPeer(t *testing.T, ca *testca.Authority, name string) *certificate.PeerTLS {
	t.Helper()
	dir := t.TempDir()
	ca.Issue(dir, name)
	p, err := certificate.LoadPeerTLS(files(dir), func(err error) { t.Error(err) })
	require.NoError(t, err)
	return p
}

// roundTrip sends a message from a to b and returns any error from either side. The message is as
// long as a TLS record header, so a TLS server rejects plaintext without waiting for more.
func roundTrip(t *testing.T, a, b *certificate.PeerTLS) error {
	t.Helper()

	l, err := b.Listen("127.0.0.1:0")
	require.NoError(t, err)

	served := make(chan error, 1)
	go func() { served <- echoOnce(l) }()

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()

	c, err := a.Dial(ctx, l.Addr().String())
	if err == nil {
		buf := make([]byte, 5)
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
		if _, err = c.Write([]byte("hello")); err == nil {
			_, err = c.Read(buf)
		}

		_ = c.Close() // may already be closed by the peer
	}
	require.NoError(t, l.Close())
	if serverErr := <-served; err == nil {
		err = serverErr
	}
	return err
}

func echoOnce(l net.Listener) error {
	c, err := l.Accept()
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}

	buf := make([]byte, 5)
	if _, err := c.Read(buf); err != nil {
		return err
	}

	_, err = c.Write(buf)
	return err
}

func TestPeersVerifyNameAndCA(t *testing.T) {
	ours, theirs := testca.New(t, "ours"), testca.New(t, "theirs")
	one, other := newPeer(t, ours, certificate.PeerName), newPeer(t, ours, certificate.PeerName)
	require.NoError(t, roundTrip(t, one, other))

	for name, untrusted := range map[string]*certificate.PeerTLS{
		"wrong CA": newPeer(t, theirs, certificate.PeerName), "wrong name": newPeer(t, ours, "shop"), "plaintext": nil,
	} {
		t.Run(name, func(t *testing.T) {
			require.Error(t, roundTrip(t, untrusted, one))
			require.Error(t, roundTrip(t, one, untrusted))
		})
	}
}

func TestNoFilesMeansPlaintext(t *testing.T) {
	p, err := certificate.LoadPeerTLS(certificate.Files{}, nil)
	require.NoError(t, err)
	require.Nil(t, p)
	require.NoError(t, roundTrip(t, p, p))

	_, err = certificate.LoadPeerTLS(certificate.Files{CA: "ca.pem"}, nil)
	require.ErrorContains(t, err, `must be set together, got "ca.pem", "" and ""`)
}

func TestPlaintextListensOnlyOnLoopback(t *testing.T) {
	var plaintext *certificate.PeerTLS

	for _, address := range []string{"0.0.0.0:0", ":0"} {
		_, err := plaintext.Listen(address)
		require.ErrorIs(t, err, certificate.ErrNotLoopback, address)
	}

	l, err := plaintext.Listen("localhost:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
}

func TestCARotation(t *testing.T) {
	dir, before, after := t.TempDir(), testca.New(t, "before"), testca.New(t, "after")
	before.Issue(dir, certificate.PeerName)
	p, err := certificate.LoadPeerTLS(files(dir), nil)
	require.NoError(t, err)
	require.NoError(t, roundTrip(t, p, newPeer(t, before, certificate.PeerName)))
	after.Issue(dir, certificate.PeerName)
	require.NoError(t, roundTrip(t, p, newPeer(t, after, certificate.PeerName)))
	require.Error(t, roundTrip(t, p, newPeer(t, before, certificate.PeerName)))
}
