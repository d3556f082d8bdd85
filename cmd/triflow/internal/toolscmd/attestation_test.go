package toolscmd

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
)

func TestAttestationKeyIsGeneratedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "attestation.key")
	code, first, stderr := triflow("attestation-key", path)
	require.Zero(t, code, stderr)
	require.Len(t, first, 45)

	code, again, _ := triflow("attestation-key", path)
	require.Zero(t, code)
	require.Equal(t, first, again)

	code, _, stderr = triflow("attestation-key", filepath.Join(path, "below"))
	require.Equal(t, cli.ExitFailed, code)
	require.Contains(t, stderr, "triflow: attestation key: ")
}
