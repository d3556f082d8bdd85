package servicecmd

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestFormatCharges(t *testing.T) {
	var resp assemblyv1.ListChargesResponse
	require.NoError(t, protojson.Unmarshal([]byte(`{"truncated": true, "entries": [
		{"serviceId": "front", "spanName": "GET /", "requests": 12, "timedRequests": 10, "failed": 4, "seconds": 1.2, "charges": [
			{"ownerId": "db", "part": "CHARGE_PART_POOL", "clientId": "cart", "seconds": 0.9, "calls": 25, "failed": 4},
			{"ownerId": "front", "part": "CHARGE_PART_SELF", "seconds": 0.3, "calls": 10, "unfinished": 2}]},
		{"serviceId": "front", "spanName": "GET /old", "requests": 1, "rejected": 1, "charges": [
			{"ownerId": "front", "part": "CHARGE_PART_SELF", "rejected": 1}]}]}`), &resp))

	require.Equal(t, `front GET /: 12 requests, 4 failed, mean 120ms
  OWNER  PART            TIME/REQUEST  SHARE   CALLS/REQUEST  FAILED  UNFINISHED
  db     pool from cart  90ms          75.0 %  2.50           4       0
  front  self            30ms          25.0 %  1.00           0       2

front GET /old: 1 request, 0 failed, 1 rejected
  OWNER  PART  TIME/REQUEST  SHARE  CALLS/REQUEST  FAILED  UNFINISHED  REJECTED
  front  self  -             -      -              0       0           1

The operations or charges with the least time are omitted.
`, formatCharges(&resp))
}
