package api

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/format"
	backupv1 "github.com/triflow/triflow/proto/gen/triflow/backup/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

// restoreTarget is an empty instance that rejects the document "policies".
type restoreTarget struct {
	diagnosisv1.EvidenceServiceClient
	samplingv1.DocumentServiceClient
	restored []string
}

func (*restoreTarget) RestoreTables(context.Context, *diagnosisv1.RestoreTablesRequest, ...grpc.CallOption) (*diagnosisv1.RestoreTablesResponse, error) {
	return &diagnosisv1.RestoreTablesResponse{}, nil
}

func (*restoreTarget) GetDocument(context.Context, *samplingv1.GetDocumentRequest, ...grpc.CallOption) (*samplingv1.GetDocumentResponse, error) {
	return nil, status.Error(codes.NotFound, "no document")
}

func (r *restoreTarget) UpdateDocument(_ context.Context, in *samplingv1.UpdateDocumentRequest, _ ...grpc.CallOption) (*samplingv1.UpdateDocumentResponse, error) {
	if in.GetName() == "policies" {
		return nil, status.Error(codes.InvalidArgument, "CEL is no longer supported")
	}

	r.restored = append(r.restored, in.GetName())
	return &samplingv1.UpdateDocumentResponse{}, nil
}

func TestRestoreContinuesAfterRejectedDocument(t *testing.T) {
	plans, err := store.Open(nil, t.TempDir(), time.Now, func(*remediationv1.Remediation, *remediationv1.AuditEntry) {})
	require.NoError(t, err)
	defer plans.Close()

	tables, err := plans.Export()
	require.NoError(t, err)
	body, err := proto.Marshal(&backupv1.Backup{RemediationTables: tables, Documents: []*samplingv1.TenantDocument{
		{Tenant: "acme", Document: &samplingv1.Document{Name: "policies", Content: "old rules"}},
		{Tenant: "acme", Document: &samplingv1.Document{Name: "routes"}},
	}})
	require.NoError(t, err)

	target := new(restoreTarget)
	server := &BackupServer{Store: plans, Diagnosis: target, Documents: target}

	file := append(fmt.Appendf(nil, header, format.Current, sha256.Sum256(body)), body...)
	resp, err := server.RestoreBackup(t.Context(), &remediationv1.RestoreBackupRequest{Backup: file})
	require.NoError(t, err)
	require.Equal(t, []string{"routes"}, target.restored)
	require.Equal(t, []string{"document policies of tenant acme was not restored: CEL is no longer supported. Its content is: old rules"}, resp.GetWarnings())
}
