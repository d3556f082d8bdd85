package samplingcmd

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
)

var triflow = clitest.Run[struct {
	Documents Documents `cmd:""`
	Policies  Policies  `cmd:""`
}]

func TestConnectionErrorsIncludeServerAddress(t *testing.T) {
	stopped := httptest.NewServer(http.NotFoundHandler())
	stopped.Close()

	file := filepath.Join(t.TempDir(), "policies.yaml")
	require.NoError(t, os.WriteFile(file, []byte("policies: [{name: all, always: {}}]"), 0o600))

	for _, args := range []string{
		"documents list", "documents list policies", "documents get policies", "documents put note " + file, "documents diff policies",
		"documents rollback policies 1", "policies apply " + file, "policies apply --shadow " + file,
	} {
		code, stdout, stderr := triflow(append(strings.Fields(args), "--server", stopped.URL)...)
		require.Equal(t, cli.ExitFailed, code, args)
		require.Empty(t, stdout)
		require.Contains(t, stderr, strings.TrimPrefix(stopped.URL, "http://"), args)
	}
}

func TestTokenIsSentOnlyToTrustedServer(t *testing.T) {
	authHeaders := make(chan string, 1)
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		authHeaders <- r.Header.Get("Authorization")
		w.Header().Set("Content-Type", "application/proto")
	}))
	defer srv.Close()

	token, ca := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(token, []byte("ann-0123456789abcdef\n"), 0o600))
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw}), 0o600))
	code, _, stderr := triflow("documents", "list", "--server", srv.URL, "--token-file", token, "--ca-file", ca)
	require.Zero(t, code, stderr)
	require.Equal(t, "Bearer ann-0123456789abcdef", <-authHeaders)

	code, _, stderr = triflow("documents", "list", "--server", srv.URL, "--token-file", token)
	require.Equal(t, cli.ExitFailed, code)
	require.Contains(t, stderr, "certificate")
	require.Empty(t, authHeaders)
}
