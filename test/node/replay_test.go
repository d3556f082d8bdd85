package node

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/test/program"
)

// TestRecordings diagnoses the telemetry that TestOnNode has recorded.
func TestRecordings(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, program.Build(t.Context(), "../..", binary))

	diagnose := func(t *testing.T, s scenario) []*diagnosisv1.Incident {
		out, err := exec.CommandContext(t.Context(), binary, "diagnose", "-o", "json", s.recordingPath()).Output()
		require.NoError(t, err)
		assert.NotContains(t, string(out), credential)

		var response diagnosisv1.ListIncidentsResponse
		require.NoError(t, protojson.Unmarshal(out, &response))
		return response.GetIncidents()
	}

	t.Run("harmless", func(t *testing.T) {
		t.Parallel()
		assert.Empty(t, titles(diagnose(t, scenario{name: "harmless"})))
	})

	for _, s := range scenarios() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			assert.Empty(t, s.mismatch(diagnose(t, s)))
		})
	}
}
