package remediationcmd

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	"github.com/triflow/triflow/pkg/cause/evidence"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func writeFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "f.yaml")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// writeBundle writes ten minutes of data in which the CPU usage and latency of cart rise by step.
func writeBundle(t *testing.T, step float64) string {
	const start, end = evidence.Time(1_700_000_000_000), evidence.Time(1_700_000_600_000)
	s := &evidence.Snapshot{Range: evidence.Range{Start: start, End: end}, Complete: end, Entities: []evidence.Entity{{ID: "cart", Kind: evidence.Service}}}
	random := rand.New(rand.NewPCG(1, 2))
	for _, name := range []string{"http.server.request.duration", "process.cpu.utilization"} {
		series := evidence.Series{Entity: "cart", Source: evidence.Metrics, Name: name}
		for i := range 120 {
			series.Times = append(series.Times, start+evidence.Time(5000*(i+1)))
			series.Values = append(series.Values, 0.1+random.Float64()/100+step*float64(i/60))
		}

		s.Series = append(s.Series, series)
	}
	var b bytes.Buffer
	require.NoError(t, evidence.Write(&b, s))
	return writeFile(t, b.String())
}

func TestCommandsWithoutServer(t *testing.T) {
	bundle := writeBundle(t, 0.8)
	own := writeFile(t, `playbooks: [{name: own, match: {tenants: [acme]}, steps: [{webhook: {url: "https://h/secret"}}]}]`)
	failing := writeFile(t, `playbooks: [{name: own, when: 'cause.instances[3] == ""', steps: []}]`)
	for _, tc := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"test", bundle, "--expect=scale-saturated-service"}, 0, `rollback-bad-deploy +approval +no +fault type is cpu, not bad_deploy`},
		{[]string{"test", bundle, "--playbooks", own, "--tenant=acme", "--expect=own"}, 0, `step 1: webhook url="https://h"`},
		{[]string{"test", bundle, "--playbooks", own, "--expect=own"}, cli.ExitFailed, "first match is scale-saturated-service, want own"},
		{[]string{"test", bundle, "--playbooks", failing, "--expect=none"}, cli.ExitFailed, `f.yaml:1\): when: index out of bounds`},
		{[]string{"test", writeBundle(t, 0)}, cli.ExitFailed, "contains no incident"},
		{[]string{"test", own}, cli.ExitFailed, "not a Triflow evidence bundle"},
		{[]string{"validate", filepath.Dir(own)}, 0, `own +approval +\S+f.yaml:1`},
		{[]string{"validate", writeFile(t, "playbooks:\n- nme: a")}, cli.ExitFailed, `f.yaml:2: playbooks\[0\].nme: unknown field`},
		{[]string{"validate", t.TempDir()}, cli.ExitFailed, "no .yaml"},
		{[]string{"schema"}, 0, `"\$schema"`},
	} {
		code, stdout, stderr := clitest.Run[Playbook](tc.args...)
		require.Equal(t, tc.code, code, stdout+stderr)
		require.Regexp(t, tc.want, stdout+stderr)
	}

	_, stdout, _ := clitest.Run[Playbook]("test", bundle, bundle, "--output=json")
	var got struct{ Incidents []incidentResult }
	require.NoError(t, json.Unmarshal([]byte(stdout), &got))
	require.Len(t, got.Incidents, 2)
	require.Equal(t, "scale-saturated-service", got.Incidents[0].FirstMatch)
}

func TestListShowsOutcomesAndReloadError(t *testing.T) {
	body, err := proto.Marshal(&remediationv1.ListPlaybooksResponse{Error: "f.yaml:2: invalid", Playbooks: []*remediationv1.Playbook{
		{Name: "a", Mode: remediationv1.Mode_MODE_AUTOMATIC, Demoted: true, Recovered: 3, NotRecovered: 1, SuccessRate: proto.Float64(0.75)},
	}})
	require.NoError(t, err)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/proto")
		w.Write(body)
	}))
	defer server.Close()

	_, stdout, stderr := clitest.Run[Playbook]("list", "--server", server.URL)
	require.Regexp(t, `(?s)a +automatic \(now requires approval\) +3 +1 +0 +0 +75%.*f.yaml:2: invalid`, stdout, stderr)
}
