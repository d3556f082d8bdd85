package node

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protojson"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/test/harness/program"
)

// TestRecordings diagnoses the telemetry that TestOnNode has recorded.
func TestRecordings(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, program.Build(t.Context(), "../..", binary))

	// A diagnosis mostly waits for its pipeline, so more of them run at once than there are cores.
	const concurrency = 10

	var group errgroup.Group
	group.SetLimit(concurrency)

	for _, s := range scenarios() {
		group.Go(func() error {
			incidents, err := diagnose(t.Context(), binary, s.recordingPath())
			assert.Empty(t, s.mismatch(incidents), s.name)
			return err
		})
	}

	// These are Helm releases of a Node.js application with PostgreSQL.
	for name, title := range map[string]string{
		"capacity":    "Deployment capacity/api has a faulty change of spec.replicas", // the release also updates its client
		"connections": "Deployment connections/api has a faulty change of spec.replicas",
		"cordon":      "Node node-1 has a faulty change of spec.unschedulable",
		"provider":    "payments.example.com:9900 answers calls with an error", // the release is harmless
	} {
		group.Go(func() error {
			incidents, err := diagnose(t.Context(), binary, filepath.Join("testdata", "postmortems", name+".jsonl.zst"))
			assert.Equal(t, []string{title}, titles(incidents))
			return err
		})
	}

	for s := range harmlessScenarios() {
		incidents, err := diagnose(t.Context(), binary, s.recordingPath())
		assert.NoError(t, err)
		assert.Empty(t, titles(incidents))
	}

	// These two faults began within 10 s, and both have the error "context deadline exceeded".
	incidents, err := diagnose(t.Context(), binary, filepath.Join("testdata", "concurrent"))
	assert.NoError(t, err)
	assert.Len(t, titles(incidents), 2)

	// A service that has no pods is silent while the other application sends telemetry. That is no further incident.
	incidents, err = diagnose(t.Context(), binary, scenario{name: "limit-range"}.recordingPath(), scenario{name: "old-configmap-edit"}.recordingPath())
	assert.NoError(t, err)
	assert.Len(t, titles(incidents), 2)

	assert.NoError(t, group.Wait())
}

func diagnose(ctx context.Context, binary string, paths ...string) ([]*diagnosisv1.Incident, error) {
	out, err := exec.CommandContext(ctx, binary, append([]string{"diagnose", "-o", "json"}, paths...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("diagnose %s: %w", paths, err)
	}

	var response diagnosisv1.ListIncidentsResponse
	err = protojson.Unmarshal(out, &response)
	return response.GetIncidents(), err
}
