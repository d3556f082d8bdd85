package remediation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/ctxtime"
	"github.com/triflow/triflow/pkg/storage/table"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/playbook"
)

type diagnosisClient interface {
	ListTenants(ctx context.Context, in *diagnosisv1.ListTenantsRequest, opts ...grpc.CallOption) (*diagnosisv1.ListTenantsResponse, error)
	ListIncidents(ctx context.Context, in *diagnosisv1.ListIncidentsRequest, opts ...grpc.CallOption) (*diagnosisv1.ListIncidentsResponse, error)
	GetIncident(ctx context.Context, in *diagnosisv1.GetIncidentRequest, opts ...grpc.CallOption) (*diagnosisv1.GetIncidentResponse, error)
}

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Rand returns random bits for IDs and jitter. It must be safe for concurrent use.
	Rand func() uint32
	// Clients of the peer services.
	Diagnosis diagnosisClient
	Sampling  policyClient
	Leases    leaseClient
	// OnChange, if set, is called with (tenant, "remediation", id) when a plan changes. It must not block.
	OnChange func(tenant, kind, id string)
	// HTTP, if set, replaces the transport that blocks private addresses. It is intended for tests.
	HTTP http.RoundTripper
}

const (
	// maxPlans limits the stored plans per tenant. The oldest are deleted first.
	maxPlans = 2000
	// requestTimeout limits each request to a peer service.
	requestTimeout = 5 * time.Second
	// systemActor is the audit actor for automatic events.
	systemActor = "triflow"
)

// Service is the remediation service. It is safe for concurrent use.
type Service struct {
	cfg       Config
	deps      Deps
	playbooks *playbook.Set
	actions   map[remediationv1.ActionKind]action
	webhook   *webhook
	retry     retry // for requests to the Raft leader
	audit     *auditLog
	table     *table.Table[*remediationv1.Remediation]
	metrics   *metrics
	wake      chan struct{} // signals an approval to the executor

	causeChanges map[string]int // consecutive polls with a new top cause, by plan; owned by pollLoop

	mu    sync.Mutex                            // guards plans and writes to table
	plans map[string]*remediationv1.Remediation // mirrors table by globally unique ID; values are immutable
}

// New loads the playbooks and opens the stores in deps.Dir. A corrupt audit log is not an error,
// but makes the service read-only. Call Run to start processing.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	playbooks, err := loadPlaybooks(cfg.Playbooks)
	if err != nil {
		return nil, err
	}
	s := &Service{
		cfg: cfg, deps: deps, playbooks: playbooks,
		webhook:      newWebhook(cfg, deps),
		retry:        retry{random: deps.Rand, base: 100 * time.Millisecond},
		wake:         make(chan struct{}, 1),
		causeChanges: map[string]int{},
		plans:        map[string]*remediationv1.Remediation{},
	}
	s.actions = map[remediationv1.ActionKind]action{
		remediationv1.ActionKind_ACTION_KIND_WEBHOOK:        s.webhook,
		remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST: &boost{sampling: deps.Sampling, now: deps.Now, retry: s.retry},
	}
	if s.metrics, err = newMetrics(deps.Meter); err != nil {
		return nil, err
	}
	if s.audit, err = openAudit(filepath.Join(deps.Dir, "audit.log")); err != nil {
		return nil, err
	}
	s.table, err = table.Open(filepath.Join(deps.Dir, "plans"), maxPlans, func() *remediationv1.Remediation { return &remediationv1.Remediation{} })
	if err != nil {
		return nil, errors.Join(err, s.audit.Close())
	}
	if err := s.reconcile(); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// loadPlaybooks returns the playbooks at path, if set, followed by the built-in ones.
func loadPlaybooks(path string) (*playbook.Set, error) {
	defaults, err := playbook.Parse(playbook.Default)
	if err != nil {
		return nil, fmt.Errorf("built-in playbooks: %w", err)
	}
	if path == "" {
		return defaults, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read playbooks: %w", err)
	}
	playbooks, err := playbook.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("playbooks %s: %w", path, err)
	}
	return playbooks.WithDefaults(defaults), nil
}

// Ready returns nil while the audit log is usable.
func (s *Service) Ready() error { return s.audit.Err() }

// Run proposes and executes plans until ctx is canceled. An interrupted step resumes after a
// restart.
func (s *Service) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { s.execute(ctx) })
	s.pollLoop(ctx)
	wg.Wait()
	s.webhook.close()
	return s.close()
}

func (s *Service) close() error { return errors.Join(s.table.Close(), s.audit.Close()) }

func (s *Service) pollLoop(ctx context.Context) {
	last := ""
	for range ctxtime.Ticks(ctx, s.cfg.PollInterval) {
		err := s.poll(ctx)
		if ctx.Err() != nil {
			return
		}
		last = s.reportError(ctx, err, last)
	}
}

// reportError counts err, logs it unless its text equals last, and returns that text.
func (s *Service) reportError(ctx context.Context, err error, last string) string {
	if err == nil {
		return ""
	}
	s.metrics.failedPolls.Add(ctx, 1)
	if err.Error() != last {
		s.deps.Log.Warn("failed to poll incidents", "error", err)
	}
	return err.Error()
}

// causeName returns the name of k as used in playbooks.
func causeName(k diagnosisv1.CauseKind) string { return strings.TrimPrefix(k.String(), "CAUSE_KIND_") }
