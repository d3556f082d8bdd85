package store

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestLimitsNeverEvictAnActiveMute(t *testing.T) {
	s, err := Open(nil, t.TempDir(), 1, func(string, string) {})
	require.NoError(t, err)
	defer s.Close()
	var now int64
	add := func(seconds int64) error {
		now++
		return s.AddMute("a", &diagnosisv1.Mute{
			Id: fmt.Sprintf("%04d", now), CreateTime: &timestamppb.Timestamp{Seconds: now}, EndTime: &timestamppb.Timestamp{Seconds: now + seconds},
		})
	}

	for range maxActiveMutes - 1 {
		require.NoError(t, add(1e6))
	}

	for range maxMutes - maxActiveMutes + 10 {
		require.NoError(t, add(1))
	}
	require.NoError(t, add(1e6))
	require.ErrorIs(t, add(1), ErrTooManyMutes)

	_, err = s.EndMute("a", "0001", time.Unix(now, 0))
	require.NoError(t, err)
	require.NoError(t, add(1))
}
