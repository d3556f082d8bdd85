package gateway

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/rpc"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// deletedSignals lists the methods that delete a tenant's telemetry.
var deletedSignals = map[string]handoffv1.Signal{
	assemblyv1.StoreService_DeleteTraces_FullMethodName:   handoffv1.Signal_SIGNAL_TRACES,
	anomalyv1.AnomalyService_DeleteMetrics_FullMethodName: handoffv1.Signal_SIGNAL_METRICS,
	logsv1.LogsService_DeleteLogs_FullMethodName:          handoffv1.Signal_SIGNAL_LOGS,
}

// sampleDeletingConn extends each deletion to the samples of rejected items that ingestion keeps,
// to the evidence of incidents, and to delivered notifications.
type sampleDeletingConn struct {
	grpc.ClientConnInterface
	ingestion     ingestionv1.IngestionServiceClient
	evidence      diagnosisv1.EvidenceServiceClient
	notifications remediationv1.NotificationServiceClient
}

// Invoke implements grpc.ClientConnInterface.
func (c sampleDeletingConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	signal, deletes := deletedSignals[method]
	if err := c.ClientConnInterface.Invoke(ctx, method, in, out, opts...); err != nil || !deletes {
		return err
	}

	resp, err := c.ingestion.DeleteSamples(ctx, &ingestionv1.DeleteSamplesRequest{Signal: signal})
	if unreachable := resp.GetCoverage().GetUnreachable(); len(unreachable) > 0 {
		err = fmt.Errorf("unreachable: %s", strings.Join(unreachable, ", "))
	}
	if err != nil {
		return rpc.Unavailable(time.Second, fmt.Sprintf("stored data was deleted; retry to delete the samples of rejected items in ingestion: %v", err))
	}
	if _, err := c.evidence.DeleteEvidence(ctx, &diagnosisv1.DeleteEvidenceRequest{}); err != nil {
		return rpc.Unavailable(time.Second, fmt.Sprintf("stored data was deleted; retry to delete the evidence of incidents: %v", err))
	}
	if _, err := c.notifications.PurgeNotifications(ctx, &remediationv1.PurgeNotificationsRequest{}); err != nil {
		return rpc.Unavailable(time.Second, fmt.Sprintf("stored data was deleted; retry to delete the delivered notifications: %v", err))
	}
	return nil
}
