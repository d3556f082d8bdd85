package formal

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
)

func TestIntegrationModels(t *testing.T) {
	testenv.Program(t, "spin")
	out, err := exec.CommandContext(t.Context(), "../../formal/check.sh").CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Logf("%s", out)
}
