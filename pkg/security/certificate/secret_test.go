package certificate_test

import (
	"crypto/rand"
	"crypto/tls"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/pkg/security/certificate"
)

func derivePeer(t *testing.T, secret string) *certificate.PeerTLS {
	t.Helper()

	p, err := certificate.DerivePeerTLS(secret)
	require.NoError(t, err)

	return p
}

func randomSecret() string { return rand.Text() + rand.Text() }

func TestOnlyPeersWithTheSameSecretConnect(t *testing.T) {
	secret := randomSecret()
	one := derivePeer(t, secret)
	require.NoError(t, roundTrip(t, one, derivePeer(t, secret+"\n")), "a file often ends with a newline")

	for name, untrusted := range map[string]*certificate.PeerTLS{
		"another secret": derivePeer(t, randomSecret()),
		"a CA":           newPeer(t, testca.New(t, "theirs"), certificate.PeerName),
		"plaintext":      nil,
	} {
		t.Run(name, func(t *testing.T) {
			require.Error(t, roundTrip(t, untrusted, one))
			require.Error(t, roundTrip(t, one, untrusted))
		})
	}

	require.ErrorContains(t, roundTrip(t, one, derivePeer(t, randomSecret())), "the same --internal-secret")
}

func TestClientThatTrustsAnyServerIsRejected(t *testing.T) {
	l, err := derivePeer(t, randomSecret()).Listen("127.0.0.1:0")
	require.NoError(t, err)

	defer l.Close()

	served := make(chan error, 1)
	go func() { served <- echoOnce(l) }()

	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	c, err := dialer.DialContext(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err, "in TLS 1.3, the client finishes the handshake first")

	defer c.Close()

	require.ErrorContains(t, <-served, "client didn't provide a certificate")
}

func TestWeakSecretIsRejected(t *testing.T) {
	for secret, want := range map[string]string{
		"hunter2":                             "at least 32 random characters, got 7",
		"hunter2" + strings.Repeat(" ", 32):   "at least 32 random characters, got 7",
		strings.Repeat("z", 64):               "repeats itself",
		strings.Repeat("changeme", 4):         "repeats itself",
		strings.Repeat("0123456789abcdef", 4): "repeats itself",
	} {
		_, err := certificate.DerivePeerTLS(secret)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "openssl rand -hex 32")
		require.NotContains(t, err.Error(), strings.TrimSpace(secret))
	}
}
