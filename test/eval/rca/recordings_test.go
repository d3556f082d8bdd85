package rca

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/eval/rca/perturb"
	"github.com/triflow/triflow/test/eval/rca/replay"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	root        = "../../.."
	practiceDir = root + "/examples/incidents"
)

type replayed struct {
	dir       string
	tenant    replay.Tenant
	truth     grade.Truth
	incidents []grade.Incident
	// reordered is the result of sending the same requests in random order, or nil.
	reordered *replayed
}

func (r *replayed) run(ctx context.Context, reorder func([]dataset.Request)) error {
	data, err := dataset.LoadRecording(r.dir)
	if err != nil {
		return err
	}
	reorder(data.Requests)
	if err := r.tenant.Send(ctx, data.Requests); err != nil {
		return err
	}

	r.truth = data.Truth
	r.incidents, err = r.tenant.Incidents(ctx)
	return err
}

func keepOrder([]dataset.Request) {}

func shuffle(requests []dataset.Request) {
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(requests), reflect.Swapper(requests))
}

// replayRecordings sends all committed recordings to one server, and returns them by name.
func replayRecordings(t *testing.T, binary string) map[string]*replayed {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()

	server, err := replay.Start(ctx, binary)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	var group errgroup.Group
	recordings := make(map[string]*replayed)
	for _, parent := range []string{practiceDir, "testdata"} {
		files, err := filepath.Glob(parent + "/*/truth.json")
		require.NoError(t, err)

		for _, file := range files {
			dir := filepath.Dir(file)
			r := &replayed{dir: dir, tenant: replay.Tenant{Server: server, ID: filepath.Base(dir)}}
			recordings[r.tenant.ID] = r
			group.Go(func() error { return r.run(ctx, keepOrder) })
		}
	}

	for _, name := range []string{"10", "pair"} {
		r := &replayed{dir: recordings[name].dir, tenant: replay.Tenant{Server: server, ID: name + "-reordered"}}
		recordings[name].reordered = r
		group.Go(func() error { return r.run(ctx, shuffle) })
	}
	require.NoError(t, group.Wait())
	return recordings
}

func TestIntegrationRecordedFaults(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, program.Build(t.Context(), root, binary))
	recordings := replayRecordings(t, binary)
	kinds := make(map[string]bool)
	for name, r := range recordings {
		for _, f := range r.truth.Faults {
			kinds[f.Kind] = true
		}
		t.Run(name, func(t *testing.T) {
			require.Len(t, r.incidents, len(r.truth.Faults))

			for _, o := range r.truth.Match(r.incidents).Outcomes {
				require.True(t, o.Exact(), "want %s/%s, got %v", o.Fault.Service, o.Fault.Kind, o.Causes)
			}
			r.testExactPerturbations(t)
			if r.reordered != nil {
				t.Run("reordered delivery", func(t *testing.T) { requireSameAnswers(t, r.incidents, r.reordered.incidents) })
			}
		})
	}
	require.GreaterOrEqual(t, len(kinds), 12)

	t.Run("offline files", func(t *testing.T) {
		r := recordings["10"]
		requireSameAnswers(t, r.incidents, diagnoseOffline(t, binary, r.dir).Incidents)
	})
	t.Run("offline bundle", func(t *testing.T) {
		r, path := recordings["07"], filepath.Join(t.TempDir(), "incident.bundle")
		require.NotEmpty(t, r.incidents)
		bundle, err := r.tenant.Bundle(t.Context(), r.incidents[0].ID)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, bundle, 0o600))
		requireSameAnswers(t, r.incidents, diagnoseOffline(t, binary, path).Incidents)
		require.Empty(t, diagnoseOffline(t, binary, path, "--service", "unrelated").Incidents)

		fault := r.truth.Faults[0]
		told := diagnoseOffline(t, binary, path, "--start", fault.Start.Format(time.RFC3339))
		require.True(t, grade.Outcome{Fault: fault, Causes: told.Diagnosis.Causes}.Exact(), "got %v", told)
	})
}

func TestIntegrationHarmlessEventsOpenNoIncident(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, program.Build(t.Context(), root, binary))

	dirs, err := filepath.Glob("../data/rca/*/ok-*")
	require.NoError(t, err)
	require.NotEmpty(t, dirs)

	for _, dir := range dirs {
		t.Run(strings.TrimPrefix(dir, "../data/rca/"), func(t *testing.T) {
			t.Parallel()
			require.Empty(t, diagnoseOffline(t, binary, dir).Incidents)
		})
	}
}

// testExactPerturbations checks that names, units and the order of a snapshot change no answer.
func (r *replayed) testExactPerturbations(t *testing.T) {
	snapshot, err := r.tenant.Evidence(t.Context(), r.truth.Start, r.truth.End)
	require.NoError(t, err)

	want := answers(snapshot, func(id string) string { return id })
	for _, p := range perturb.All() {
		if p.Exact {
			t.Run(p.Name, func(t *testing.T) { require.ElementsMatch(t, want, answers(p.Apply(snapshot), p.Original)) })
		}
	}
}

// answers describes the time, verdict and first cause of each incident in s.
func answers(s *evidence.Snapshot, original func(entityID string) string) (out []string) {
	for _, i := range rca.Analyze(s, rca.Model{}) {
		answer := fmt.Sprint(i.Window.Fault, " ", i.Diagnosis.Verdict)
		if causes := i.Diagnosis.Causes; len(causes) > 0 {
			answer += fmt.Sprintf(" %s/%s", original(causes[0].Entity), causes[0].Kind)
		}

		out = append(out, answer)
	}
	return out
}

type offlineResult struct {
	Incidents []grade.Incident
	Diagnosis grade.Incident
}

func diagnoseOffline(t *testing.T, binary string, args ...string) (result offlineResult) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, binary, append([]string{"diagnose", "--output", "json"}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, stderr.String())
	require.NoError(t, json.Unmarshal(out, &result))

	result.Incidents = slices.DeleteFunc(result.Incidents, func(i grade.Incident) bool { return i.Chronic })

	return result
}

// requireSameAnswers ignores the order of incidents. The API sorts them by ID, which holds the first
// estimate of their start and therefore depends on how the data arrived.
func requireSameAnswers(t *testing.T, want, got []grade.Incident) {
	require.Len(t, got, len(want))

	byStartAndCause := func(a, b grade.Incident) int {
		return cmp.Or(a.StartTime.Compare(b.StartTime), cmp.Compare(a.Causes[0].Service, b.Causes[0].Service))
	}
	want = slices.SortedFunc(slices.Values(want), byStartAndCause)
	got = slices.SortedFunc(slices.Values(got), byStartAndCause)

	for i, w := range want {
		require.Equal(t, w.StartTime, got[i].StartTime)
		require.Equal(t, w.EndTime, got[i].EndTime)
		require.Equal(t, w.Causes[0].Service, got[i].Causes[0].Service)
		require.Equal(t, w.Causes[0].Kind, got[i].Causes[0].Kind)
		require.InDelta(t, w.Causes[0].Confidence, got[i].Causes[0].Confidence, 0.01)
	}
}
