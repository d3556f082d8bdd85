// Package monitor follows the watermark of each tenant and keeps its incidents up to date.
//
// A poll steps the grouping through event time and then analyzes each affected incident once. It
// commits the incidents atomically with the grouping state, so a failed poll or a restart resumes
// from a consistent point and reaches the same result.
package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/ctxtime"
	"github.com/triflow/triflow/pkg/instrument"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/group"
	"github.com/triflow/triflow/services/diagnosis/internal/peers"
)

// maxConcurrency limits the tenants that are updated at the same time.
const maxConcurrency = 4

// Analyzer ranks the causes of an incident; see analysis.Analyzer.
type Analyzer interface {
	Causes(ctx context.Context, in analysis.Input) ([]*diagnosisv1.Cause, error)
}

// Deps holds the Monitor's dependencies.
type Deps struct {
	Log      *slog.Logger
	Meter    metric.Meter
	Now      func() time.Time
	Table    *table.Table[*diagnosisv1.Incident]
	Peers    *peers.Client
	Analyzer Analyzer
	// OnChange is as in diagnosis.Deps.
	OnChange func(tenant, kind, id string)
}

// Monitor maintains incidents. Calls to Poll and Run must be serialized; the other methods are safe
// for concurrent use.
type Monitor struct {
	rules                    group.Rules
	deps                     Deps
	transitions, failedPolls metric.Int64Counter

	mu      sync.Mutex // guards tenants
	tenants map[string]state
}

// state is the immutable state of a tenant. Its exported fields are the checkpoint.
type state struct {
	// Time is the event time of the last step.
	Time        time.Time
	Incidents   []*group.Incident
	Skews, Lags map[string]time.Duration

	graphs map[string]*cause.Graph // the graph before each recent symptom, by anomaly ID
	err    error                   // of the last poll
}

// New returns a Monitor that resumes from the checkpoints in deps.Table.
func New(rules group.Rules, deps Deps) (*Monitor, error) {
	inst := instrument.NewSet(deps.Meter, "triflow.diagnosis.")
	m := &Monitor{
		rules: rules, deps: deps, tenants: map[string]state{},
		transitions: inst.Counter("incidents", "{incident}", "Incidents opened or resolved."),
		failedPolls: inst.Counter("polls.failed", "{poll}", "Polls that failed to update incidents."),
	}
	for _, name := range deps.Table.Tenants() {
		var s state
		checkpoint, err := deps.Table.Checkpoint(name)
		if err == nil {
			err = json.Unmarshal(checkpoint, &s)
		}
		if err != nil {
			return nil, fmt.Errorf("restore incidents of tenant %s: %w", name, err)
		}
		m.tenants[name] = s
	}
	return m, inst.Err()
}

// Run polls until ctx is canceled. It logs the first of consecutive failures.
func (m *Monitor) Run(ctx context.Context, interval time.Duration) {
	failing := false
	for range ctxtime.Ticks(ctx, interval) {
		err := m.Poll(ctx)
		if err != nil && ctx.Err() == nil {
			m.failedPolls.Add(ctx, 1)
			if !failing {
				m.deps.Log.Warn("failed to update incidents", "error", err)
			}
		}
		failing = err != nil
	}
}

// Poll advances every tenant toward its watermark. A failure affects only its own tenant.
func (m *Monitor) Poll(ctx context.Context) error {
	watermarks, err := m.deps.Peers.Watermarks(ctx)
	if err != nil {
		return err
	}
	var g errgroup.Group
	g.SetLimit(maxConcurrency)
	for _, w := range watermarks {
		g.Go(func() error {
			before := m.state(w.GetTenant())
			after, err := m.advance(tenant.NewContext(ctx, w.GetTenant()), before, w.GetTime().AsTime())
			if err != nil {
				after, err = before, fmt.Errorf("tenant %s: %w", w.GetTenant(), err)
			}
			after.err = err
			m.mu.Lock()
			defer m.mu.Unlock()
			m.tenants[w.GetTenant()] = after
			return err
		})
	}
	return g.Wait()
}

func (m *Monitor) state(name string) state {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tenants[name]
}

// Tenants returns the sorted tenants that have telemetry or incidents.
func (m *Monitor) Tenants() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.tenants))
}

// HasOpen reports whether a tenant has an open incident.
func (m *Monitor) HasOpen(name string) bool {
	return slices.ContainsFunc(m.state(name).Incidents, func(i *group.Incident) bool { return i.End.IsZero() })
}

// Open returns the open incidents of a tenant, oldest first. If it also returns an error, they may be
// incomplete or outdated.
func (m *Monitor) Open(name string) (open []*diagnosisv1.Incident, err error) {
	s := m.state(name)
	for _, i := range s.Incidents {
		if !i.End.IsZero() {
			continue
		}
		switch row, err := m.deps.Table.Get(name, i.ID); {
		case err == nil:
			open = append(open, row)
		case !errors.Is(err, table.ErrNotFound):
			return open, err
		}
	}
	return open, s.err
}
