package remediation

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/security/redact/response"
	"github.com/triflow/triflow/pkg/storage/table"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/boost"
	"github.com/triflow/triflow/services/remediation/internal/action/kube"
	"github.com/triflow/triflow/services/remediation/internal/action/webhook"
	"github.com/triflow/triflow/services/remediation/internal/api"
	"github.com/triflow/triflow/services/remediation/internal/losscheck"
	"github.com/triflow/triflow/services/remediation/internal/notify"
	"github.com/triflow/triflow/services/remediation/internal/planner"
	"github.com/triflow/triflow/services/remediation/internal/run"
	"github.com/triflow/triflow/services/remediation/internal/store"
	"github.com/triflow/triflow/services/remediation/internal/watch"
)

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Shared, if set, holds the stored data instead of Dir.
	Shared *table.Shared
	// Rand returns random bits for IDs. It must be safe for concurrent use.
	Rand func() uint32
	// Connections to the peer services.
	Diagnosis, Assembly, Sampling, Ingestion grpc.ClientConnInterface
	// Damage names the control state that is known to be damaged. Each name stops remediation once.
	Damage []string
	// CountDamagedStores, if set, returns the number of damaged stores of the process.
	CountDamagedStores func() int
	// CheckSenders, if set, returns an error while strangers may be able to send telemetry. No plan then
	// changes the monitored system.
	CheckSenders func(context.Context) error
	// Playbooks are matched after the user's playbooks and before the built-in ones.
	Playbooks []playbook.File
	// GatewayURL, if set, returns the default base URL of links in notifications.
	GatewayURL func() string
	// OnChange, if set, is called when a plan changes. It must not block.
	OnChange func(tenant, id string)
}

// Service is the remediation service. It is safe for concurrent use.
type Service struct {
	cfg       Config
	deps      Deps
	events    metric.Int64Counter
	playbooks *planner.PlaybookSource
	actions   action.Set
	webhook   *webhook.Action
	store     *store.Store
	notifier  *notify.Notifier
	planner   *planner.Planner
	watcher   *watch.Watcher
	runner    *run.Runner
	losses    *losscheck.Checker
}

// New loads the playbooks and opens the stores. Call Run to start processing.
func New(cfg Config, deps Deps) (s *Service, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	s = &Service{cfg: cfg, deps: deps}
	inst := instrument.NewSet(deps.Meter, "triflow.remediation.")
	s.events = inst.Counter("events", "{event}", "Audit entries, such as state changes of plans and steps, by tenant and event.")
	failedPolls := inst.Counter("polls.failed", "{poll}", "Incident polls that failed.")
	if err := inst.Err(); err != nil {
		return nil, err
	}
	if s.playbooks, err = planner.OpenPlaybooks(cfg.Playbooks, deps.Playbooks, deps.Log); err != nil {
		return nil, err
	}
	if err := s.createActions(); err != nil {
		return nil, err
	}
	if s.store, err = store.Open(deps.Shared, deps.Dir, deps.Now, s.handleChange); err != nil {
		return nil, err
	}

	diagnosis := diagnosisv1.NewDiagnosisServiceClient(deps.Diagnosis)
	s.notifier, err = notify.New(cfg.Notify, notify.Deps{
		Log: deps.Log, Meter: deps.Meter, Now: deps.Now, Dir: filepath.Join(deps.Dir, "notifications"),
		Shared: deps.Shared, Diagnosis: diagnosis, Alerts: diagnosisv1.NewAlertServiceClient(deps.Diagnosis), GatewayURL: deps.GatewayURL,
		Conditions: notify.NewChecker(deps.Ingestion, deps.Diagnosis, s.damage, deps.Now().UTC()).Check,
	})
	if err != nil {
		return nil, errors.Join(err, s.store.Close())
	}

	s.planner = planner.New(cfg.Planner, planner.Deps{
		Now: deps.Now, Rand: deps.Rand, Store: s.store, Playbooks: s.playbooks.Set, Actions: s.actions,
		AllowsNamespace: cfg.Kube.AllowsNamespace, Diagnosis: diagnosis, Graph: assemblyv1.NewAssemblyServiceClient(deps.Assembly),
		CheckSenders: deps.CheckSenders,
	})
	s.watcher = watch.New(watch.Deps{
		Log: deps.Log, Now: deps.Now, FailedPolls: failedPolls, Diagnosis: diagnosis,
		Tenants: s.activeTenants, Plans: s.store.Plans, Reconcile: s.reconcile,
		Notify: s.notifier.Observe, NotifyPlans: s.notifier.ObservePlans,
	})
	s.runner = run.New(run.Deps{
		Log: deps.Log, Now: deps.Now, Store: s.store, Actions: s.actions, Preflight: s.planner.Preflight,
		Diagnosis: diagnosis, Leases: samplingv1.NewLeaseServiceClient(deps.Sampling), StepTimeout: stepTimeout,
	})
	s.losses = losscheck.New(losscheck.Deps{
		Log: deps.Log, Documents: samplingv1.NewDocumentServiceClient(deps.Sampling), Length: s.store.AuditLength,
		OnLoss: func(finding string) error { return s.stopIfDamaged(append(slices.Clone(deps.Damage), finding)) },
	})

	if err := s.stopIfDamaged(deps.Damage); err != nil {
		return nil, errors.Join(err, s.notifier.Close(), s.store.Close())
	}

	return s, nil
}

func (s *Service) stopIfDamaged(findings []string) error {
	damage, err := s.store.StopIfDamaged(findings)
	if err == nil && len(damage) > 0 {
		s.deps.Log.Error(`stopped remediation because control state is damaged or missing; run "triflow tools restore", or review the plans and run "triflow plans resume"`, "damage", damage)
	}

	return err
}

// reconcile makes no plan until it is known that no state has been lost.
func (s *Service) reconcile(ctx context.Context, incidentID string) (string, error) {
	if err := s.losses.Wait(ctx); err != nil {
		return "", err
	}

	return s.planner.Reconcile(ctx, incidentID)
}

func (s *Service) createActions() (err error) {
	if s.actions, err = kube.New(s.cfg.Kube, assemblyv1.NewAssemblyServiceClient(s.deps.Assembly)); err != nil {
		return err
	}
	if s.webhook, err = webhook.New(s.cfg.Webhook, s.deps.Now); err != nil {
		return err
	}

	s.actions[remediationv1.ActionKind_ACTION_KIND_WEBHOOK] = s.webhook
	s.actions[remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST] = boost.New(
		samplingv1.NewSamplingServiceClient(s.deps.Sampling), samplingv1.NewDocumentServiceClient(s.deps.Sampling), s.deps.Now)
	return nil
}

// APIs returns the gRPC services that Register registers.
func APIs() []*grpc.ServiceDesc {
	return []*grpc.ServiceDesc{&remediationv1.RemediationService_ServiceDesc, &remediationv1.NotificationService_ServiceDesc, &remediationv1.BackupService_ServiceDesc}
}

// Register registers the APIs with r. Backups are not masked, because they must restore the same state.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	remediationv1.RegisterRemediationServiceServer(response.Masked(r), &api.Server{
		Store: s.store, Planner: s.planner, NoPlanReason: s.watcher.NoPlanReason, PlaybookErr: s.playbooks.Err,
	})
	remediationv1.RegisterNotificationServiceServer(r, s.notifier)
	remediationv1.RegisterBackupServiceServer(r, &api.BackupServer{
		Now: s.deps.Now, Store: s.store,
		Diagnosis: diagnosisv1.NewEvidenceServiceClient(s.deps.Diagnosis), Documents: samplingv1.NewDocumentServiceClient(s.deps.Sampling),
	})
}

// Run processes incidents and plans until ctx is canceled, and then closes the stores. Interrupted
// runs and deliveries resume after a restart.
func (s *Service) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { s.playbooks.Run(ctx) })
	wg.Go(func() { s.notifier.Run(ctx) })
	wg.Go(func() { s.losses.Run(ctx) })
	wg.Go(func() {
		if s.losses.Wait(ctx) == nil {
			s.runner.Run(ctx)
		}
	})
	s.watcher.Run(ctx, pollInterval)
	wg.Wait()
	s.webhook.Close()
	return errors.Join(s.notifier.Close(), s.store.Close())
}

func (s *Service) damage() (d notify.Damage) {
	if s.deps.CountDamagedStores != nil {
		d.Stores = s.deps.CountDamagedStores()
	}

	stop := s.store.StopSwitch()
	d.StoppedRemediation = stop.GetStopped() && stop.GetActor() == store.SystemActor
	return d
}

// activeTenants returns the tenants with alerts or unfinished plans, possibly with duplicates.
func (s *Service) activeTenants() []string {
	tenants := s.notifier.Tenants()
	for _, p := range s.store.Unfinished() {
		tenants = append(tenants, p.GetTenant())
	}
	return tenants
}

// handleChange is called after each write to the store. Either argument may be nil.
func (s *Service) handleChange(p *remediationv1.Remediation, e *remediationv1.AuditEntry) {
	if p != nil && s.deps.OnChange != nil {
		s.deps.OnChange(p.GetTenant(), p.GetId())
	}
	if e == nil {
		return
	}
	s.runner.Wake()
	s.losses.Wake()
	s.events.Add(context.Background(), 1, metric.WithAttributes(attribute.String("event", e.GetEvent())))
	s.deps.Log.Info("remediation event", "event", e.GetEvent(), "tenant", e.GetTenant(), "incident", p.GetIncidentId(),
		"plan", p.GetId(), "playbook", p.GetPlaybook(), "actor", e.GetActor(), "detail", e.GetDetail())
}
