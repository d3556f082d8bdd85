package signature

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSignMatchesOpenSSL(t *testing.T) {
	for _, secret := range []string{"secret", "whsec_c2VjcmV0"} {
		key, err := ParseKey(secret)
		require.NoError(t, err)

		h := http.Header{}
		Sign(h, key, "m1", time.Unix(1700000000, 0), []byte("{}"))
		// printf 'm1.1700000000.{}' | openssl dgst -sha256 -hmac secret -binary | base64
		require.Equal(t, "v1,6a2BS7tv4ywWskEzv65tBIvuQ6lMqhUAxIXRZuEx1t4=", h.Get(HeaderSignature))
	}
}

func TestParseKeyRejectsInvalidSecrets(t *testing.T) {
	for _, secret := range []string{"", "whsec_", "whsec_!"} {
		_, err := ParseKey(secret)
		require.Error(t, err, secret)
	}
}

func TestVerify(t *testing.T) {
	h, key, now, body := http.Header{}, Key("secret"), time.Unix(1700000000, 0), []byte("{}")
	Sign(h, key, "m1", now, body)

	with := func(name, value string) http.Header {
		changed := h.Clone()
		changed.Set(name, value)
		return changed
	}
	require.NoError(t, Verify(h, key, now.Add(tolerance), body))
	require.NoError(t, Verify(with(HeaderSignature, "v1,old "+h.Get(HeaderSignature)), key, now, body))

	require.Error(t, Verify(h, Key("other"), now, body))
	require.Error(t, Verify(h, key, now, []byte("[]")))
	require.Error(t, Verify(h, key, now.Add(tolerance+time.Second), body))
	require.Error(t, Verify(h, key, now.Add(-tolerance-time.Second), body))
	require.Error(t, Verify(with(HeaderID, "m2"), key, now, body))
	require.Error(t, Verify(with(HeaderTimestamp, "1700000001"), key, now, body))
	require.Error(t, Verify(with(HeaderSignature, ""), key, now, body))
	Sign(h, nil, "m1", now, body)
	require.Error(t, Verify(h, nil, now, body))
}
