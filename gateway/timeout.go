package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

const (
	// analysisTimeout limits the methods that read all telemetry of a time range, backups and deletions.
	analysisTimeout = 2 * time.Minute
	// traceReadTimeout limits the methods that read whole traces, which may have to wait for memory.
	traceReadTimeout = time.Minute
	// receiverTestTimeout exceeds the 30 s that a receiver has to respond.
	receiverTestTimeout = 40 * time.Second
)

// analysisTimeoutConn applies methodTimeout instead of the shorter default timeout.
type analysisTimeoutConn struct{ grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c analysisTimeoutConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	if timeout := methodTimeout(method); timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

// methodTimeout returns the time limit of a method, or 0 for the default.
func methodTimeout(method string) time.Duration {
	if _, isDeletion := deletedSignals[method]; isDeletion {
		return analysisTimeout
	}

	switch method {
	case diagnosisv1.DiagnosisService_Diagnose_FullMethodName, diagnosisv1.EvidenceService_ExportEvidence_FullMethodName,
		remediationv1.BackupService_CreateBackup_FullMethodName, remediationv1.BackupService_RestoreBackup_FullMethodName:
		return analysisTimeout
	case assemblyv1.AssemblyService_GetTrace_FullMethodName, assemblyv1.AssemblyService_GetCriticalPath_FullMethodName,
		assemblyv1.AssemblyService_GetExecutionOrder_FullMethodName, assemblyv1.AssemblyService_GetControlFlow_FullMethodName,
		assemblyv1.AssemblyService_GetFlameGraph_FullMethodName, assemblyv1.AssemblyService_CompareTwoTraces_FullMethodName,
		assemblyv1.AssemblyService_CompareTraces_FullMethodName, assemblyv1.AssemblyService_GetBottlenecks_FullMethodName,
		assemblyv1.AssemblyService_ListStatements_FullMethodName, assemblyv1.AssemblyService_CheckInstrumentation_FullMethodName,
		logsv1.LogsService_GetTraceLogs_FullMethodName:
		return traceReadTimeout
	case remediationv1.NotificationService_TestReceivers_FullMethodName:
		return receiverTestTimeout
	}
	return 0
}
