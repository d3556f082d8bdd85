package simulation_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A simulator that shared code or tables with diagnosis would share its mistakes.
func TestSimulatorImportsNothingFromTriflow(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "./...").Output()
	require.NoError(t, err)

	for path := range strings.FieldsSeq(string(out)) {
		if local, ok := strings.CutPrefix(path, "github.com/triflow/triflow/"); ok {
			assert.True(t, strings.HasPrefix(local, "test/simulation") || local == "test/harness/replay", path)
		}
	}
}
