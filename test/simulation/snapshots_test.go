package simulation_test

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp/otlpfile"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/replay"
	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

var exportSnapshots = flag.Bool("export", false, "rewrite the bundles in pkg/rca/testdata/snapshots")

// TestExportSnapshots writes the evidence bundle of each scenario that the tests of package rca share.
func TestExportSnapshots(t *testing.T) {
	if !*exportSnapshots {
		t.Skip("requires -export")
	}

	binary := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, program.Build(t.Context(), "../..", binary))

	server, err := replay.Start(t.Context(), binary)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })

	paths, err := filepath.Glob("../../pkg/rca/testdata/snapshots/*.txt")
	require.NoError(t, err)

	for _, path := range paths {
		stem := strings.TrimSuffix(path, ".txt")
		tenant := replay.Tenant{Server: server, ID: filepath.Base(stem)}

		t.Run(tenant.ID, func(t *testing.T) {
			t.Parallel()

			s, err := scenario.ReadFile(path)
			require.NoError(t, err)

			var bundle bytes.Buffer

			require.NoError(t, evidence.Write(&bundle, snapshotOf(t, tenant, s)))
			require.NoError(t, os.WriteFile(stem+".bundle", bundle.Bytes(), 0o644))
		})
	}
}

// snapshotOf sends the telemetry of a scenario to a server, and returns the evidence that it exports.
func snapshotOf(t *testing.T, tenant replay.Tenant, s *scenario.Scenario) *evidence.Snapshot {
	telemetry, err := model.Telemetry(s)
	require.NoError(t, err)

	var requests []dataset.Request

	err = otlpfile.Read(bytes.NewReader(telemetry), func(r otlpfile.Request) error {
		requests = append(requests, dataset.Request{Signal: r.Signal, ContentType: "application/x-protobuf", Body: r.Body})
		return nil
	})
	require.NoError(t, err)
	require.NoError(t, tenant.Send(t.Context(), requests))

	// The request ledger is complete once it has been analyzed.
	_, err = tenant.Incidents(t.Context())
	require.NoError(t, err)

	snapshot, err := tenant.Evidence(t.Context(), s.Start(), s.Start().Add(s.Duration))
	require.NoError(t, err)
	require.Empty(t, snapshot.Warnings)

	snapshot.Traces = thin(snapshot.Traces)
	return snapshot
}

// thin returns a smaller sample of traces, which would otherwise be four fifths of a bundle.
func thin(traces []evidence.Trace) (kept []evidence.Trace) {
	const step = 12

	for i := 0; i < len(traces); i += step {
		trace := traces[i]
		trace.Weight *= step
		kept = append(kept, trace)
	}
	return kept
}
