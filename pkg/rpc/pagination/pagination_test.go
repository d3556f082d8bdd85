package pagination_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc/pagination"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func TestSize(t *testing.T) {
	n, err := pagination.Size(0, 20, 200)
	require.NoError(t, err)
	require.Equal(t, 20, n)
	n, err = pagination.Size(200, 20, 200)
	require.NoError(t, err)
	require.Equal(t, 200, n)

	_, err = pagination.Size(201, 20, 200)
	require.EqualError(t, err, "must be between 1 and 200, got 201")
	_, err = pagination.Size(-1, 20, 200)
	require.EqualError(t, err, "must be between 1 and 200, got -1")
}

func TestTokenIsBoundToFilter(t *testing.T) {
	first := &logsv1.SearchLogsRequest{Service: "cart", PageSize: 10}
	token := pagination.Encode(first, "k\x00y")

	cursor, err := pagination.Decode(&logsv1.SearchLogsRequest{Service: "cart", PageSize: 50, PageToken: token}, token)
	require.NoError(t, err, "pagination fields are not part of the filter")
	require.Equal(t, "k\x00y", cursor)

	_, err = pagination.Decode(&logsv1.SearchLogsRequest{Service: "stock"}, token)
	require.ErrorIs(t, err, pagination.ErrInvalidToken)

	_, err = pagination.Decode(new(logsv1.ListTemplatesRequest), pagination.Encode(new(logsv1.SearchLogsRequest), "k"))
	require.ErrorIs(t, err, pagination.ErrInvalidToken)

	for _, bad := range []string{"x", "!", token[:8], token + "="} {
		_, err = pagination.Decode(first, bad)
		require.ErrorIs(t, err, pagination.ErrInvalidToken, bad)
	}
}

func TestEmptyCursor(t *testing.T) {
	require.Empty(t, pagination.Encode(&logsv1.SearchLogsRequest{}, ""))

	cursor, err := pagination.Decode(&logsv1.SearchLogsRequest{}, "")
	require.NoError(t, err)
	require.Empty(t, cursor)
}

func TestTokenAllowsRelativeTimes(t *testing.T) {
	token := pagination.Encode(&logsv1.SearchLogsRequest{StartTime: &timestamppb.Timestamp{Seconds: 100}}, "k")

	_, err := pagination.Decode(&logsv1.SearchLogsRequest{StartTime: &timestamppb.Timestamp{Seconds: 101}}, token)
	require.NoError(t, err, `"now-2h" is a different time in each request`)

	_, err = pagination.Decode(&logsv1.SearchLogsRequest{}, token)
	require.ErrorIs(t, err, pagination.ErrInvalidToken)
}
