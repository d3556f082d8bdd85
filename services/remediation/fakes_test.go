package remediation

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	slow    = diagnosisv1.CauseKind_CAUSE_KIND_SLOW
	failing = diagnosisv1.CauseKind_CAUSE_KIND_FAILING
)

// fakeDiagnosis serves the incidents that a test sets, to each of its tenants.
type fakeDiagnosis struct {
	incidents map[string]*diagnosisv1.Incident
	tenants   []string
	lastTime  func() time.Time
}

func (d *fakeDiagnosis) ListTenants(context.Context, *diagnosisv1.ListTenantsRequest, ...grpc.CallOption) (*diagnosisv1.ListTenantsResponse, error) {
	return &diagnosisv1.ListTenantsResponse{Tenants: slices.Clone(d.tenants)}, nil
}

func (d *fakeDiagnosis) set(id string, causes ...*diagnosisv1.Cause) {
	d.incidents[id] = &diagnosisv1.Incident{Id: id, Title: id + " is slow", State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, Causes: causes}
}

func (d *fakeDiagnosis) resolve(id string) {
	d.incidents[id].State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
}

func cause(service string, kind diagnosisv1.CauseKind, confidence float64) *diagnosisv1.Cause {
	return &diagnosisv1.Cause{Service: entity.ServiceName(service), ServiceId: service, Kind: kind, Confidence: confidence}
}

func (d *fakeDiagnosis) ListIncidents(_ context.Context, in *diagnosisv1.ListIncidentsRequest, _ ...grpc.CallOption) (*diagnosisv1.ListIncidentsResponse, error) {
	out := &diagnosisv1.ListIncidentsResponse{}
	for _, i := range d.incidents {
		if i.GetState() == in.GetState() {
			i = proto.CloneOf(i)
			i.LastTime = timestamppb.New(d.lastTime())
			out.Incidents = append(out.Incidents, i)
		}
	}
	return out, nil
}

func (d *fakeDiagnosis) GetIncident(_ context.Context, in *diagnosisv1.GetIncidentRequest, _ ...grpc.CallOption) (*diagnosisv1.GetIncidentResponse, error) {
	if i := d.incidents[in.GetId()]; i != nil {
		return &diagnosisv1.GetIncidentResponse{Incident: i}, nil
	}
	return nil, status.Error(codes.NotFound, "no such incident")
}

// fakeSampling implements compare-and-set policy updates and leases.
type fakeSampling struct {
	mu      sync.Mutex // guards the fields below
	set     *samplingv1.PolicySet
	updates int
	callers []string               // tenants of the lease and update calls
	before  func(update int) error // optional hook, called with the 1-based update number
	fail    error                  // if set, returned by GetPolicySet
	now     func() time.Time
	leases  map[string]*samplingv1.Lease
}

func (s *fakeSampling) AcquireLease(ctx context.Context, in *samplingv1.AcquireLeaseRequest, _ ...grpc.CallOption) (*samplingv1.AcquireLeaseResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.callers = append(s.callers, tenant.FromContext(ctx))
	l := s.leases[in.GetName()]
	if l.GetHolder() != in.GetHolder() && s.now().Before(l.GetExpireTime().AsTime()) {
		return nil, status.Error(codes.Aborted, "held by "+l.GetHolder())
	}
	l = &samplingv1.Lease{Name: in.GetName(), Holder: in.GetHolder(), ExpireTime: timestamppb.New(s.now().Add(in.GetTtl().AsDuration()))}
	s.leases[in.GetName()] = l
	return &samplingv1.AcquireLeaseResponse{Lease: l}, nil
}

func (s *fakeSampling) GetPolicySet(context.Context, *samplingv1.GetPolicySetRequest, ...grpc.CallOption) (*samplingv1.GetPolicySetResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fail != nil {
		return nil, s.fail
	}
	return &samplingv1.GetPolicySetResponse{PolicySet: proto.CloneOf(s.set)}, nil
}

func (s *fakeSampling) UpdatePolicySet(ctx context.Context, in *samplingv1.UpdatePolicySetRequest, _ ...grpc.CallOption) (*samplingv1.UpdatePolicySetResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.callers = append(s.callers, tenant.FromContext(ctx))
	s.updates++
	if s.before != nil {
		if err := s.before(s.updates); err != nil {
			return nil, err
		}
	}
	if in.GetEtag() != s.set.GetEtag() {
		return nil, status.Error(codes.Aborted, "etag mismatch")
	}
	s.put(in.GetPolicySet().GetPolicies())
	return &samplingv1.UpdatePolicySetResponse{PolicySet: proto.CloneOf(s.set)}, nil
}

func (s *fakeSampling) put(policies []*samplingv1.Policy) {
	epoch := s.set.GetEpoch() + 1
	s.set = &samplingv1.PolicySet{Policies: policies, Epoch: epoch, Etag: fmt.Sprint("e", epoch)}
}

func (s *fakeSampling) names() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, policy := range s.set.GetPolicies() {
		names = append(names, policy.GetName())
	}
	return names
}

// harness runs a service with fake peers and a manual clock.
type harness struct {
	*testing.T
	dir       string
	cfg       Config
	now       time.Time
	rand      uint32
	diagnosis *fakeDiagnosis
	sampling  *fakeSampling
	s         *Service
}

func newHarness(t *testing.T) *harness {
	h := &harness{
		T: t, dir: t.TempDir(), cfg: settings.Defaults[Config](), now: time.Unix(1_800_000_000, 0).UTC(),
		diagnosis: &fakeDiagnosis{incidents: map[string]*diagnosisv1.Incident{}},
		sampling:  &fakeSampling{set: &samplingv1.PolicySet{}, leases: map[string]*samplingv1.Lease{}},
	}
	h.sampling.now = func() time.Time { return h.now }
	h.diagnosis.tenants, h.diagnosis.lastTime = []string{tenant.Default}, h.sampling.now
	h.sampling.put([]*samplingv1.Policy{{Name: "errors"}})
	return h
}

func (h *harness) deps() Deps {
	return Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: func() time.Time { return h.now }, Dir: h.dir,
		Rand:      func() uint32 { h.rand++; return h.rand },
		Diagnosis: h.diagnosis, Sampling: h.sampling, Leases: h.sampling,
	}
}

// open starts or restarts the service.
func (h *harness) open() *Service {
	h.Helper()
	if h.s != nil {
		require.NoError(h, h.s.close())
	}
	s, err := New(h.cfg, h.deps())
	require.NoError(h, err)
	if h.s == nil {
		h.Cleanup(func() { require.NoError(h, h.s.close()) })
	}
	h.s = s
	return s
}

// poll polls n times, one second apart.
func (h *harness) poll(n int) {
	h.Helper()
	for range n {
		h.now = h.now.Add(time.Second)
		require.NoError(h, h.s.poll(h.Context()))
	}
}

// plans returns "service STATE" for each plan, oldest first.
func (h *harness) plans() (out []string) {
	for _, p := range h.s.all() {
		out = append(out, fmt.Sprint(p.GetService(), " ", p.GetState().String()[len("REMEDIATION_STATE_"):]))
	}
	return out
}

func (h *harness) last() *remediationv1.Remediation {
	h.Helper()
	all := h.s.all()
	require.NotEmpty(h, all)
	return all[len(all)-1]
}

func (h *harness) approve(p *remediationv1.Remediation) error {
	_, err := (&server{s: h.s}).ApproveRemediation(h.Context(), &remediationv1.ApproveRemediationRequest{
		Id: p.GetId(), PlanHash: p.GetPlanHash(), Approver: "ann",
	})
	return err
}

// events returns the names of a plan's audit events.
func (h *harness) events(p *remediationv1.Remediation) (out []string) {
	for _, e := range h.s.audit.Entries(p.GetId()) {
		out = append(out, e.GetEvent())
	}
	return slices.Clip(out)
}
