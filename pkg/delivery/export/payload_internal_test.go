package export

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// retainingRoundTripper keeps the request body, as net/http may after an early response.
type retainingRoundTripper struct{ body io.Reader }

func (rrt *retainingRoundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	rrt.body = r.Body
	return nil, errors.New("connection reset")
}

func TestPayloadIsNotReadAfterSend(t *testing.T) {
	u, err := url.Parse("http://127.0.0.1:4318")
	require.NoError(t, err)

	h, k := newHTTP(u, Config{Signal: traces}.withDefaults(), &headers{}, nil, time.Now), new(retainingRoundTripper)
	h.client.Transport = k
	sent := []byte("payload")
	require.Equal(t, resultRetry, h.send(t.Context(), singleFragment(sent, 1), false).result)
	clear(sent)

	late, err := io.ReadAll(k.body)
	require.NoError(t, err)
	require.Equal(t, "payload", string(late))

	for _, size := range []int{10, 1 << 20} { // below and above gRPC's buffer pooling threshold
		payload := make([]byte, size)
		message, err := rawCodec{}.Marshal(singleFragment(payload, 1))
		require.NoError(t, err)

		payload[0] = 1
		require.Zero(t, message.Materialize()[0])
	}
}
