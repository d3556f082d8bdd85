package logscmd

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func TestFormatSequences(t *testing.T) {
	var r logsv1.ListSequencesResponse
	require.NoError(t, protojson.Unmarshal([]byte(`{"sequenceCount": 4, "warnings": ["Some patterns are omitted."], "patterns": [
		{"support": 2, "share": 0.5, "exampleSessionIds": ["s1", "s2"],
		 "steps": [{"serviceId": "cart", "template": "added <*>"}, {"serviceId": "cart", "templateId": "0a"}]}]}`), &r))
	require.Equal(t, `Patterns in 4 sessions: 1
Warning: Some patterns are omitted.

Support 2 (50.0%), for example s1, s2
  1. cart: added <*>
  2. cart: 0a
`, formatSequences(&r, "session"))
}
