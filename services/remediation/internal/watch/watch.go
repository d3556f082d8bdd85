// Package watch polls the diagnosis service and passes its incidents to the notifier and the planner.
package watch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

const (
	pollTimeout = 10 * time.Second
	// parallelTenants limits the tenants that are polled at a time.
	parallelTenants = 8
	// maxOpen and maxResolved limit the incidents per tenant and poll. The latest ones are used.
	maxOpen     = 1000
	maxResolved = 20
	maxPageSize = 200
	// maxListAge is the time after which incidents are listed although their revision is unchanged. Mutes end without a write.
	maxListAge = 10 * time.Second
)

// Diagnosis is the part of the diagnosis client that a Watcher uses.
type Diagnosis interface {
	ListTenants(context.Context, *diagnosisv1.ListTenantsRequest, ...grpc.CallOption) (*diagnosisv1.ListTenantsResponse, error)
	ListIncidents(context.Context, *diagnosisv1.ListIncidentsRequest, ...grpc.CallOption) (*diagnosisv1.ListIncidentsResponse, error)
}

// Deps holds the dependencies of a Watcher. The contexts passed to its functions carry the tenant.
type Deps struct {
	Log         *slog.Logger
	Now         func() time.Time
	FailedPolls metric.Int64Counter
	Diagnosis   Diagnosis
	// Tenants returns the tenants to poll even if they have no open incident.
	Tenants func() []string
	// Plans returns the plans of a tenant, latest first.
	Plans func(tenant string) []*remediationv1.Remediation
	// Notify receives the open and recently resolved incidents of a tenant. It must not modify them.
	Notify func(context.Context, []*diagnosisv1.Incident, []*remediationv1.Remediation) error
	// NotifyPlans is called instead if they are unavailable.
	NotifyPlans func(context.Context, []*remediationv1.Remediation) error
	// Reconcile updates the plans of an incident and explains why it has none. Calls for one incident
	// do not overlap.
	Reconcile func(ctx context.Context, incidentID string) (string, error)
}

// Watcher polls incidents. It plans in the background, so a slow dry run delays neither
// notifications nor other incidents. It is safe for concurrent use.
type Watcher struct {
	deps    Deps
	workers sync.WaitGroup

	// lists has the incidents of the last poll by tenant. Only Run uses it.
	lists map[string]*incidentList

	mu    sync.Mutex                  // guards tasks and their fields
	tasks map[string]map[string]*task // by tenant and incident ID
}

// incidentList holds the incidents of a tenant at a revision of ListTenantsResponse, which is 0 if it is unknown.
type incidentList struct {
	open, resolved []*diagnosisv1.Incident
	revision       uint64
	listed         time.Time
}

// New returns a Watcher.
func New(deps Deps) *Watcher { return &Watcher{deps: deps, tasks: map[string]map[string]*task{}} }

// Run polls at the given interval until ctx is done.
func (w *Watcher) Run(ctx context.Context, interval time.Duration) {
	defer w.workers.Wait()

	failing := false
	for range ctxtime.Ticks(ctx, interval) {
		err := w.poll(ctx)
		if err != nil && ctx.Err() == nil {
			w.deps.FailedPolls.Add(ctx, 1)
			if !failing {
				w.deps.Log.Warn("failed to poll incidents", "error", err)
			}
		}

		failing = err != nil
	}
}

func (w *Watcher) poll(ctx context.Context) error {
	listCtx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	out, err := w.deps.Diagnosis.ListTenants(listCtx, &diagnosisv1.ListTenantsRequest{})
	tenants := slices.Concat(out.GetTenants(), w.deps.Tenants(), w.tenantsWithTasks())
	slices.Sort(tenants)
	var g errgroup.Group
	g.SetLimit(parallelTenants)

	previous := w.lists
	w.lists = map[string]*incidentList{}

	for _, name := range slices.Compact(tenants) {
		list := cmp.Or(previous[name], new(incidentList))
		w.lists[name] = list

		g.Go(func() error {
			ctx := tenant.NewContext(ctx, name)
			if err := w.pollTenant(ctx, list, out.GetRevisions()[name]); err != nil {
				return errors.Join(err, w.deps.NotifyPlans(ctx, w.deps.Plans(name)))
			}
			return nil
		})
	}
	return errors.Join(err, g.Wait())
}

func (w *Watcher) pollTenant(ctx context.Context, list *incidentList, revision uint64) (err error) {
	pollCtx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	if isCurrent := revision != 0 && revision == list.revision && w.deps.Now().Sub(list.listed).Abs() < maxListAge; !isCurrent {
		*list, err = w.listAll(pollCtx, revision)
	}

	w.schedule(ctx, list.open) // plans expire even if diagnosis is unavailable
	if err != nil && len(list.open) == 0 {
		return err
	}

	// The open incidents page even if the resolved ones are unavailable.
	return errors.Join(err, w.deps.Notify(pollCtx, slices.Concat(list.open, list.resolved), w.deps.Plans(tenant.FromContext(ctx))))
}

// listAll returns the incidents of a revision. After an error, the result has no revision, but may have the open incidents.
func (w *Watcher) listAll(ctx context.Context, revision uint64) (list incidentList, err error) {
	if list.open, err = w.list(ctx, diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, maxOpen); err != nil {
		return list, err
	}
	if list.resolved, err = w.list(ctx, diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, maxResolved); err != nil {
		return list, err
	}

	for _, r := range list.resolved { // an incident may have been resolved between the calls
		list.open = slices.DeleteFunc(list.open, func(i *diagnosisv1.Incident) bool { return i.GetId() == r.GetId() })
	}

	list.revision = revision
	list.listed = w.deps.Now()

	return list, nil
}

func (w *Watcher) list(ctx context.Context, state diagnosisv1.IncidentState, limit int) ([]*diagnosisv1.Incident, error) {
	var incidents []*diagnosisv1.Incident
	in := &diagnosisv1.ListIncidentsRequest{State: state, PageSize: int32(min(limit, maxPageSize))}
	for {
		page, err := w.deps.Diagnosis.ListIncidents(ctx, in)
		if err != nil {
			return nil, fmt.Errorf("list incidents of tenant %s: %w", tenant.FromContext(ctx), err)
		}

		incidents = append(incidents, page.GetIncidents()...)
		in.PageToken = page.GetNextPageToken()
		if in.PageToken == "" || len(incidents) >= limit {
			return incidents, nil
		}
	}
}
