// Package planner creates plans for incidents and manages them until they start. An outdated plan
// is voided and replaced rather than edited, so an approval applies only to the reviewed steps.
package planner

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/guard"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

const (
	callTimeout = 15 * time.Second
	// optionalTimeout limits calls whose result a plan does not require.
	optionalTimeout = 2 * time.Second
)

const (
	// approvalTimeout is the time after which a plan that has not started expires.
	approvalTimeout = time.Hour
	// maxPending limits the unfinished plans per tenant. Plans that only collect evidence are counted
	// separately.
	maxPending = 20
)

// Config configures the guards.
type Config struct {
	guard.Limits
	ApprovalTimeout time.Duration `kong:"-"` // replaces the default in tests
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	return errors.Join(
		settings.CheckRange("remediation.cooldown", c.Cooldown, 0, 24*time.Hour),
		settings.CheckRange("remediation.max-runs-per-hour", c.MaxRunsPerHour, 1, 1000),
		settings.CheckRange("remediation.min-healthy-share", c.MinHealthyShare, 0, 1),
		settings.CheckRange("remediation.max-evidence-age", c.MaxEvidenceAge, 30*time.Second, time.Hour),
	)
}

// Diagnosis is the part of the diagnosis client that a Planner uses.
type Diagnosis interface {
	GetIncident(context.Context, *diagnosisv1.GetIncidentRequest, ...grpc.CallOption) (*diagnosisv1.GetIncidentResponse, error)
	ListChanges(context.Context, *diagnosisv1.ListChangesRequest, ...grpc.CallOption) (*diagnosisv1.ListChangesResponse, error)
	CheckRecovery(context.Context, *diagnosisv1.CheckRecoveryRequest, ...grpc.CallOption) (*diagnosisv1.CheckRecoveryResponse, error)
}

// Graph is the part of the assembly client that a Planner uses.
type Graph interface {
	GetGraph(context.Context, *assemblyv1.GetGraphRequest, ...grpc.CallOption) (*assemblyv1.GetGraphResponse, error)
	ListEntities(context.Context, *assemblyv1.ListEntitiesRequest, ...grpc.CallOption) (*assemblyv1.ListEntitiesResponse, error)
}

// Deps holds the dependencies of a Planner.
type Deps struct {
	Now       func() time.Time
	Rand      func() uint32
	Store     *store.Store
	Playbooks func() *playbook.Set
	// Actions has an entry for every kind of step.
	Actions         action.Set
	AllowsNamespace func(tenant, namespace string) bool
	Diagnosis       Diagnosis
	Graph           Graph
	// CheckSenders, if set, returns the error of the guard authenticated_senders.
	CheckSenders func(context.Context) error
}

// Planner is safe for concurrent use. The contexts of its methods carry the tenant.
type Planner struct {
	cfg      Config
	deps     Deps
	createMu sync.Mutex // makes the check of maxPending atomic with the creation of a plan
}

// New returns a Planner.
func New(cfg Config, deps Deps) *Planner { return &Planner{cfg: cfg, deps: deps} }

// incident returns nil if the incident does not exist.
func (pl *Planner) incident(ctx context.Context, id string) (*diagnosisv1.Incident, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	out, err := pl.deps.Diagnosis.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: id})
	if err != nil && status.Code(err) != codes.NotFound {
		return nil, fmt.Errorf("get incident %s: %w", id, err)
	}
	return out.GetIncident(), nil
}
