package assembly

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/test/bench/internal/harness"
)

func TestFeedRegeneratesIdenticalBatch(t *testing.T) {
	s, err := harness.NewSink(t.Context())
	require.NoError(t, err)
	defer s.Close()

	conn, err := grpc.NewClient(s.Peers["assembly"], grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	f, err := newFeed(t.Context(), conn, 7)
	require.NoError(t, err)

	f.request.UserCount = 1000
	first, second := f.batch(time.Now()), f.batch(time.Now())

	for _, b := range []handoff.Batch{first, second} {
		retryable, err := b.Reload(t.Context())
		require.NoError(t, err)
		require.Equal(t, b.Payload, retryable)
	}
	require.NotEqual(t, first.Payload, second.Payload)

	require.NoError(t, f.push(t.Context(), time.Now()))
	require.NoError(t, s.AwaitSpans(t.Context(), 512))
	require.Equal(t, uint64(512), f.spans)
	require.NoError(t, f.stop())
}
