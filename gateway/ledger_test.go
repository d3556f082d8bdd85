package gateway

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// fixedConn returns one JSON response to every call, or fails if it is empty.
type fixedConn struct {
	grpc.ClientConnInterface
	response string
}

func (c fixedConn) Invoke(_ context.Context, _ string, _, out any, _ ...grpc.CallOption) error {
	if c.response == "" {
		return status.Error(codes.Unavailable, "connection refused")
	}
	return protojson.Unmarshal([]byte(c.response), out.(proto.Message))
}

func TestLedgerIncludesOutcomes(t *testing.T) {
	responses := map[string]string{
		"triflow.assembly.v1.AssemblyService": `{"received": 6, "kept": 1, "pending": 2, "dropped": [{"reason": "a", "spans": 3}], "uncounted": {"b": 1}}`,
		"triflow.logs.v1.LogsService":         `{"received": 3, "discarded": {"duplicate": 1, "c": 2}}`,
		"triflow.anomaly.v1.SeriesService":    `{"received": 5, "stored": 1, "discarded": {"d": 4}, "discardedLogIncrements": {"e": 7}}`,
	}
	conn := ledgerConn{
		fixedConn{response: `{"signals": [{"signal": 1}, {"signal": 2}, {"signal": 3}]}`},
		func(service string) grpc.ClientConnInterface { return fixedConn{response: responses[service]} },
	}
	outcomes := func(i int) string {
		l, err := ingestionv1.NewIngestionServiceClient(conn).GetLedger(t.Context(), &ingestionv1.GetLedgerRequest{})
		require.NoError(t, err)
		return protojson.Format(l.GetSignals()[i].GetOutcomes())
	}
	require.JSONEq(t, `{"received": "6", "stored": "1", "pending": "2", "discarded": {"a": "3"}, "unanalyzed": {"b": "1"}}`, outcomes(0))
	require.JSONEq(t, `{"received": "3", "duplicates": "1", "discarded": {"c": "2"}, "discardedIncrements": {"e": "7"}}`, outcomes(1))
	require.JSONEq(t, `{"received": "5", "stored": "1", "discarded": {"d": "4"}}`, outcomes(2))
	clear(responses)
	require.JSONEq(t, `{"error": "anomaly: connection refused"}`, outcomes(2))

	ledger := new(ingestionv1.GetLedgerResponse)
	require.NoError(t, conn.Invoke(t.Context(), ingestionv1.IngestionService_GetLedger_FullMethodName, nil, ledger))
	require.Contains(t, protojson.Format(ledger), "logs: connection refused")
}
