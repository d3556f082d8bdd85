package toolscmd

import (
	"context"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/proto/gen/triflow/remediation/v1/remediationv1connect"
)

func TestRestoreFailsIfADocumentIsSkipped(t *testing.T) {
	const warning = "document policies of tenant acme was not restored"
	restore := func(context.Context, *connect.Request[remediationv1.RestoreBackupRequest]) (*connect.Response[remediationv1.RestoreBackupResponse], error) {
		return connect.NewResponse(&remediationv1.RestoreBackupResponse{Warnings: []string{warning}}), nil
	}
	server := httptest.NewServer(connect.NewUnaryHandler(remediationv1connect.BackupServiceRestoreBackupProcedure, restore))
	defer server.Close()

	file := filepath.Join(t.TempDir(), "backup")
	require.NoError(t, os.WriteFile(file, nil, 0o600))

	code, stdout, stderr := triflow("restore", "--server", server.URL, file)
	require.Equal(t, 1, code)
	require.Contains(t, stdout, "Restored the backup")
	require.Contains(t, stderr, warning)
	require.Contains(t, stderr, "documents that were not restored: 1")
}
