package anomalies

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

type fakeClient []*anomalyv1.Anomaly

func (f fakeClient) ListAnomalies(context.Context, *anomalyv1.ListAnomaliesRequest, ...grpc.CallOption) (*anomalyv1.ListAnomaliesResponse, error) {
	return &anomalyv1.ListAnomaliesResponse{Anomalies: f}, nil
}

func TestAliasesApplyToAnomalies(t *testing.T) {
	base, err := knowledge.Load(knowledge.File{Name: "shop.yaml", Text: `aliases: {legacy-cart: cart}`})
	require.NoError(t, err)

	now := time.Unix(1_700_000_000, 0)
	client := fakeClient{{Id: "a", ServiceId: "legacy-cart", StartTime: timestamppb.New(now), Series: &anomalyv1.Series{Name: "parcels"}}}

	incident := &diagnosisv1.Incident{ServiceIds: []string{"cart"}}
	require.NoError(t, Refresh(t.Context(), client, base, incident))
	require.Len(t, incident.GetAnomalies(), 1)
}
