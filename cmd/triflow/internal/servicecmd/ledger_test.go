package servicecmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

func TestPrintLedger(t *testing.T) {
	var ledger ingestionv1.GetLedgerResponse
	require.NoError(t, protojson.Unmarshal([]byte(`{"signals": [
		{"signal": "SIGNAL_LOGS", "outcomes": {"error": "logs: timeout"}},
		{"signal": "SIGNAL_METRICS", "accepted": 5, "outcomes": {"stored": 3, "discarded": {"series_limit": 2}}}]}`), &ledger))
	var out strings.Builder
	require.EqualError(t, printLedger(&out, &ledger), "counts are incomplete: logs: timeout")
	require.Equal(t, `SIGNAL   OUTCOME                  COUNT
logs     accepted                 0
metrics  accepted                 5
metrics  stored                   3
metrics  discarded: series_limit  2
`, out.String())
}
