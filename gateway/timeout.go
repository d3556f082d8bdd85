package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// analysisTimeout limits the methods that read all telemetry of a time range, and backups.
const analysisTimeout = 2 * time.Minute

// analysisTimeoutConn applies analysisTimeout instead of the shorter default timeout.
type analysisTimeoutConn struct{ grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c analysisTimeoutConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	switch method {
	case diagnosisv1.DiagnosisService_Diagnose_FullMethodName, diagnosisv1.EvidenceService_ExportEvidence_FullMethodName,
		remediationv1.BackupService_CreateBackup_FullMethodName, remediationv1.BackupService_RestoreBackup_FullMethodName:
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, analysisTimeout)
		defer cancel()
	}
	return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}
