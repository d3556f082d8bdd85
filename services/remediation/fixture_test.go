package remediation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

const (
	restart  = remediationv1.ActionKind_ACTION_KIND_RESTART
	rollback = remediationv1.ActionKind_ACTION_KIND_ROLLBACK
)

// testPlaybooks takes a mode. Its last playbook suppresses the built-in ones.
const testPlaybooks = `playbooks:
- {name: evidence, match: {tenants: [acme], fault_types: [slow_code]}, steps: [{sampling_boost: {}}]}
- {name: first, mode: %[1]s, match: {tenants: [acme], ties: true}, verify: {stable_for: 10s, timeout: 30s}, steps: [{restart: {}}]}
- {name: second, mode: %[1]s, match: {tenants: [acme]}, verify: {stable_for: 10s, timeout: 30s}, steps: [{rollback: {}}]}
- {name: last, steps: []}
`

// fixture runs a Service with a fake clock, fake peers and fake actions.
type fixture struct {
	*world
	t    *testing.T
	ctx  context.Context // of the tenant acme
	cfg  Config
	dir  string
	api  remediationv1.RemediationServiceServer
	stop func()

	// hasAnonymousSenders makes the guard authenticated_senders fail.
	hasAnonymousSenders atomic.Bool
}

// withService calls test before the first poll of a new service.
func withService(t *testing.T, mode string, test func(*testing.T, *fixture)) {
	testenv.RunInBubble(t, func(t *testing.T) {
		f := &fixture{t: t, ctx: tenant.NewContext(t.Context(), "acme"), dir: t.TempDir(), world: &world{cure: restart}}
		path := filepath.Join(f.dir, "playbooks.yaml")
		require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, testPlaybooks, mode), 0o600))
		_, err := kong.Must(&f.cfg).Parse([]string{"--remediation-playbooks", path, "--remediation-cooldown=2m"})
		require.NoError(t, err)

		f.cfg.Planner.ApprovalTimeout = 3 * time.Minute
		f.openIncident("a", "cart")
		f.start()
		defer func() { f.stop() }()
		test(t, f)
	})
}

// RegisterService implements grpc.ServiceRegistrar.
func (f *fixture) RegisterService(_ *grpc.ServiceDesc, server any) {
	if api, ok := server.(remediationv1.RemediationServiceServer); ok {
		f.api = api
	}
}

func (f *fixture) start() {
	peers := fakePeers{world: f.world}
	s, err := New(f.cfg, Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now, Rand: rand.Uint32, Dir: f.dir,
		Diagnosis: peers, Assembly: peers, Sampling: peers,
		CheckSenders: func(context.Context) error {
			if f.hasAnonymousSenders.Load() {
				return errors.New("anyone can send")
			}

			return nil
		},
	})
	require.NoError(f.t, err)
	require.Len(f.t, s.actions, len(remediationv1.ActionKind_name)-1)

	for kind := range s.actions {
		s.actions[kind] = fakeAction{f.world, kind}
	}
	s.Register(f)
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()

	f.stop = func() {
		cancel()
		require.NoError(f.t, <-done)
	}
}

func (f *fixture) openIncident(id, service string) {
	f.do(func() {
		f.recovered, f.symptomAge = false, 0
		f.incident = &diagnosisv1.Incident{
			Id: id, Live: true, State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, Verdict: diagnosisv1.Verdict_VERDICT_CONFIRMED,
			Causes: []*diagnosisv1.Cause{{Service: service, ServiceId: service, FaultType: "bad_deploy", Version: "2", Confidence: 0.95}},
		}
	})
}

func (f *fixture) list() *remediationv1.ListRemediationsResponse {
	out, err := f.api.ListRemediations(f.ctx, &remediationv1.ListRemediationsRequest{IncidentId: f.incident.GetId()})
	require.NoError(f.t, err)
	return out
}

// advance moves the fake clock.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// expect advances the clock and compares the playbook and state of the incident's plans, in any
// order. It returns the plan that matches the last element of want.
func (f *fixture) expect(d time.Duration, want ...string) *remediationv1.Remediation {
	f.t.Helper()
	advance(d)

	out := f.list()
	var got []string
	for _, p := range out.GetRemediations() {
		got = append(got, p.GetPlaybook()+" "+plan.Name(p.GetState()))
	}
	require.ElementsMatch(f.t, want, got, out.GetNoPlanReason())
	if len(want) == 0 {
		return nil
	}
	return out.GetRemediations()[slices.Index(got, want[len(want)-1])]
}

func (f *fixture) approve(p *remediationv1.Remediation) error {
	_, err := f.api.ApproveRemediation(f.ctx, &remediationv1.ApproveRemediationRequest{Id: p.GetId(), PlanHash: p.GetPlanHash(), Approver: "ann"})
	return err
}

func (f *fixture) setStopped(stopped bool) {
	_, err := f.api.UpdateStopSwitch(f.t.Context(), &remediationv1.UpdateStopSwitchRequest{Stopped: &stopped, Reason: "migration"})
	require.NoError(f.t, err)
}
