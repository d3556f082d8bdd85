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
	"github.com/triflow/triflow/test/eval/rca/client"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

var exportSnapshots = flag.Bool("export", false, "rewrite the bundles in pkg/rca/testdata/snapshots")

// TestExportSnapshots writes the evidence bundle of each scenario that the tests of package rca share.
func TestExportSnapshots(t *testing.T) {
	if !*exportSnapshots {
		t.Skip("requires -export")
	}

	runner := replay.Runner{Binary: "../../.bin/triflow-virtualclock"} // built by "make build-virtualclock"

	paths, err := filepath.Glob("../../pkg/rca/testdata/snapshots/*.txt")
	require.NoError(t, err)

	for _, path := range paths {
		stem := strings.TrimSuffix(path, ".txt")

		t.Run(filepath.Base(stem), func(t *testing.T) {
			t.Parallel()

			s, err := scenario.ReadFile(path)
			require.NoError(t, err)

			var bundle bytes.Buffer

			err = runner.Serve(t.Context(), func(server *replay.Server) error { return evidence.Write(&bundle, snapshotOf(t, server, s)) })
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(stem+".bundle", bundle.Bytes(), 0o644))
		})
	}
}

// snapshotOf sends the telemetry of a scenario to a server, and returns the evidence that it exports.
func snapshotOf(t *testing.T, server *replay.Server, s *scenario.Scenario) *evidence.Snapshot {
	telemetry, err := model.Telemetry(s)
	require.NoError(t, err)

	var requests []dataset.Request

	err = otlpfile.Read(bytes.NewReader(telemetry), func(r otlpfile.Request) error {
		requests = append(requests, dataset.Request{Signal: r.Signal, ContentType: "application/x-protobuf", Body: r.Body})
		return nil
	})
	require.NoError(t, err)

	// The request ledger is complete once it has been analyzed.
	_, err = client.Analyze(server, requests)
	require.NoError(t, err)

	snapshot, err := client.Evidence(server, s.Start(), s.Start().Add(s.Duration))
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
