package certificate_test

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/security/certificate"
	"github.com/triflow/triflow/pkg/security/certificate/authority"
)

func files(dir string) certificate.Files {
	return certificate.Files{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
}

// peer has a certificate of a name.
func peer(t *testing.T, as *authority.Authority, name string) *certificate.Peers {
	t.Helper()
	dir := t.TempDir()
	as.Issue(dir, name)
	p, err := certificate.OpenPeers(files(dir), func(err error) { t.Error(err) })
	require.NoError(t, err)
	return p
}

// talk sends a word from a to b, each of which may refuse the other.
func talk(t *testing.T, a, b *certificate.Peers) error {
	t.Helper()
	l, err := b.Listen("127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- answer(l) }()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	c, err := a.Dial(ctx, l.Addr().String())
	if err == nil {
		word := make([]byte, 2)
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Second))) // in plain text nobody may answer
		if _, err = c.Write([]byte("hi")); err == nil {
			_, err = c.Read(word)
		}
		_ = c.Close() // the other side may have closed it
	}
	require.NoError(t, l.Close())
	if heard := <-served; err == nil {
		err = heard
	}
	return err
}

func answer(l net.Listener) error {
	c, err := l.Accept()
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}
	word := make([]byte, 2)
	if _, err := c.Read(word); err != nil {
		return err
	}
	_, err = c.Write(word)
	return err
}

func TestPeersKnowEachOtherByNameAndAuthority(t *testing.T) {
	ours, theirs := authority.New(t, "ours"), authority.New(t, "theirs")
	one, other := peer(t, ours, certificate.PeerName), peer(t, ours, certificate.PeerName)
	require.NoError(t, talk(t, one, other))
	for name, stranger := range map[string]*certificate.Peers{
		"of another authority": peer(t, theirs, certificate.PeerName), "of another name": peer(t, ours, "shop"), "in plain text": nil,
	} {
		t.Run(name, func(t *testing.T) {
			require.Error(t, talk(t, stranger, one))
			require.Error(t, talk(t, one, stranger))
		})
	}
}

func TestPeersWithoutFilesSpeakPlainText(t *testing.T) {
	p, err := certificate.OpenPeers(certificate.Files{}, nil)
	require.NoError(t, err)
	require.Nil(t, p)
	require.NoError(t, talk(t, p, p))
	_, err = certificate.OpenPeers(certificate.Files{CA: "ca.pem"}, nil)
	require.ErrorContains(t, err, `authority "ca.pem", certificate "" and key "": want all or none`)
}

func TestPeersGoOnWhenTheAuthorityChanges(t *testing.T) {
	dir, before, after := t.TempDir(), authority.New(t, "before"), authority.New(t, "after")
	before.Issue(dir, certificate.PeerName)
	p, err := certificate.OpenPeers(files(dir), nil)
	require.NoError(t, err)
	require.NoError(t, talk(t, p, peer(t, before, certificate.PeerName)))
	after.Issue(dir, certificate.PeerName)
	require.NoError(t, talk(t, p, peer(t, after, certificate.PeerName)))
	require.Error(t, talk(t, p, peer(t, before, certificate.PeerName)))
}
