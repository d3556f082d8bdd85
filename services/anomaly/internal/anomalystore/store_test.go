package anomalystore

import (
	"testing"

	"github.com/stretchr/testify/require"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestFailedWriteIsRetriedBeforeNotifying(t *testing.T) {
	var notified []string
	s, err := Open(t.TempDir(), nil, 10, func(tenant, id string) { notified = append(notified, tenant+"/"+id) })
	require.NoError(t, err)
	defer s.Close()
	s.Stage("acme", "1", &anomalyv1.Anomaly{Id: "1"})

	closed, err := Open(t.TempDir(), nil, 10, nil)
	require.NoError(t, err)
	require.NoError(t, closed.Close())

	table := s.table
	s.table = closed.table
	require.Error(t, s.Flush())
	require.Empty(t, notified)

	s.table = table
	require.NoError(t, s.Flush())
	require.Equal(t, []string{"acme/1"}, notified)

	_, open, err := s.Load()
	require.NoError(t, err)
	require.Len(t, open["acme"], 1)
}
