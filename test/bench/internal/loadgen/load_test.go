package loadgen

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// rejectingSender rejects every export with a one-hour delay.
type rejectingSender struct{}

func (rejectingSender) close() {}

func (rejectingSender) send(context.Context, []byte) error {
	return &rejection{delay: time.Hour, text: "full"}
}

func TestBackoffEndsWithLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Result
		start := time.Now()
		end := start.Add(20 * time.Second)
		accepted, err := s.export(t.Context(), rejectingSender{}, nil, start, end)
		require.NoError(t, err)
		require.False(t, accepted)
		require.Equal(t, Result{Rejected: 1, Backoff: 20 * time.Second}, s)
		require.Equal(t, end, time.Now())
	})
}

func TestScheduledExports(t *testing.T) {
	l := Load{Duration: 2 * time.Second, Rate: 1000, Connections: 3, Shape: ShopShape(512)}
	require.Equal(t, 4, l.ScheduledExports(), "at 0, 0.512, 1.024 and 1.536 s")
	l.Duration = 2048 * time.Millisecond
	require.Equal(t, 4, l.ScheduledExports(), "the end is exclusive")
}
