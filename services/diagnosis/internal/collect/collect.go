// Package collect reads evidence snapshots from the anomaly, assembly and logs services.
//
// Each snapshot is read anew, in the same way for a system of any size. It has the recent request ledger of all services,
// and the earlier ledger of those that are harmed or idle. Only the sampled traces are kept between calls.
package collect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

const (
	requestTimeout = 30 * time.Second
	// maxServices limits Request.Services.
	maxServices = 128
)

// TemplateClient is the part of LogsService that a Collector uses.
type TemplateClient interface {
	ListTemplates(context.Context, *logsv1.ListTemplatesRequest, ...grpc.CallOption) (*logsv1.ListTemplatesResponse, error)
}

// Clients holds the clients of the services that store telemetry.
type Clients struct {
	Series    evidencev1.SeriesEvidenceServiceClient
	Traces    evidencev1.TraceEvidenceServiceClient
	Logs      evidencev1.LogEvidenceServiceClient
	Templates TemplateClient
}

// Collector builds snapshots. It is safe for concurrent use.
type Collector struct {
	clients   Clients
	knowledge *knowledge.Base
	now       func() time.Time
	opened    *openedTraces
}

// New returns a Collector whose opened traces have an estimated size of at most maxOpenedBytes.
func New(clients Clients, base *knowledge.Base, now func() time.Time, maxOpenedBytes int) *Collector {
	return &Collector{clients: clients, knowledge: base, now: now, opened: newOpenedTraces(maxOpenedBytes, now)}
}

// AllTraces is the value of Request.AttributesSince that precedes all traces.
const AllTraces evidence.Time = 1

// HarmBaseline is the time before a harm that Request.AttributesSince should include.
const HarmBaseline = 2 * time.Minute

// Request selects the contents of a snapshot.
type Request struct {
	// Range is the time to analyze. The latest earlier data is added as history, whatever its age.
	Range evidence.Range
	// Replay hides the spans that end after Range, which a live analysis would not have had.
	Replay bool
	// Unrevised selects all provisional charges, whenever they were revised.
	Unrevised bool
	// Baselines lists further ranges to include, such as the time before a long incident.
	Baselines []evidence.Range
	// Services lists the IDs of the harmed entities, most important first. They have their earlier ledger and the series of
	// their instances and operations, and are read first if a limit is reached.
	Services []string
	// Checkpoint becomes Snapshot.Checkpoint. It has seen the windows up to CheckpointTime.
	Checkpoint     []byte
	CheckpointTime evidence.Time
	// Seen, if set, lets Ledger omit the windows that the caller has already judged.
	Seen Position
	// AttributesSince, if set, adds the attributes of the sampled traces that start after it. Other traces
	// have them only if they were opened with them.
	AttributesSince evidence.Time
	// IsAdHoc is true for the request of a user. The harmed services are then unknown, so all have their earlier ledger. All
	// traces are opened again, because those that are kept may have been deleted.
	IsAdHoc bool
}

// collection holds the state of one call to Collect.
type collection struct {
	Request
	clients   Clients
	knowledge *knowledge.Base
	opened    *openedTraces
	tenant    string
	updates   *evidencev1.ListUpdatesResponse
	input     snapshot.Input
}

// Collect returns a snapshot of the context's tenant. It fails if series cannot be read, and adds a
// warning if traces or logs cannot. The points and spans of the result must not be modified.
func (c *Collector) Collect(ctx context.Context, req Request) (*evidence.Snapshot, error) {
	run, err := c.newCollection(ctx, req)
	if err != nil {
		return nil, err
	}

	// The opened traces are much of what an interrupted call has read.
	defer func() {
		if errors.Is(context.Cause(ctx), membudget.ErrCritical) {
			c.Forget(run.tenant)
		}
	}()

	if err := run.readSeries(ctx, true); err != nil {
		return nil, err
	}

	if err := run.readLedger(ctx); err != nil {
		return nil, err
	}

	run.readTraces(ctx)
	run.warn("Kubernetes events", run.readEvents(ctx, run.activeStrata(evidence.Logs)))

	return run.finish(ctx)
}

// Series is like Collect, without history, the ledger, traces and events. The series that are derived from spans
// and logs are limited to req.Services.
func (c *Collector) Series(ctx context.Context, req Request) (*evidence.Snapshot, error) {
	run, err := c.newCollection(ctx, req)
	if err != nil {
		return nil, err
	}

	if err := run.readSeries(ctx, false); err != nil {
		return nil, err
	}

	return run.finish(ctx)
}

func (c *Collector) newCollection(ctx context.Context, req Request) (*collection, error) {
	updates, err := call(ctx, "list updates", c.clients.Series.ListUpdates, &evidencev1.ListUpdatesRequest{})
	if err != nil {
		return nil, err
	}

	run := &collection{Request: req, clients: c.clients, knowledge: c.knowledge, opened: c.opened, tenant: tenant.FromContext(ctx), updates: updates}
	run.Services = c.withAliases(req.Services)
	run.input = snapshot.Input{Range: req.Range, Complete: run.complete(c.now()), Aliases: c.knowledge.Aliases}

	switch {
	case req.Unrevised:
		run.input.AsOf = 1 // precedes all revisions
	case req.Replay:
		run.input.AsOf = req.Range.End
	}

	if req.IsAdHoc {
		run.opened = newOpenedTraces(0, c.now)
	}

	return run, nil
}

// withAliases returns the first maxServices distinct IDs in their order, with their aliases.
func (c *Collector) withAliases(ids []string) (all []string) {
	for _, id := range ids {
		for _, alias := range c.knowledge.WithAliases([]string{id}) {
			if alias != "" && len(all) < maxServices && !slices.Contains(all, alias) {
				all = append(all, alias)
			}
		}
	}

	return all
}

// finish adds the log templates to the input, and returns its snapshot.
func (c *collection) finish(ctx context.Context) (*evidence.Snapshot, error) {
	if len(c.input.ActiveWindows(evidence.Logs)) > 0 {
		c.warn("Log templates", c.readTemplates(ctx))
	}

	if err := ctx.Err(); err != nil {
		return nil, err
	}

	return c.build(), nil
}

func (c *collection) build() *evidence.Snapshot {
	s := snapshot.Build(&c.input)
	s.Checkpoint = c.Checkpoint
	s.AttributesSince = c.AttributesSince

	return s
}

// warn marks the snapshot as partial if err is not nil.
func (c *collection) warn(what string, err error) {
	if err != nil {
		c.input.Partial = true
		c.input.Warnings = append(c.input.Warnings, fmt.Sprintf("%s are incomplete: %v.", what, err))
	}
}

func call[In, Out any](ctx context.Context, operation string, method func(context.Context, In, ...grpc.CallOption) (Out, error), in In) (Out, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	out, err := method(ctx, in)
	if err != nil {
		return out, fmt.Errorf("%s: %w", operation, err)
	}
	return out, nil
}

func toProto(r evidence.Range) *evidencev1.Range {
	return &evidencev1.Range{Start: int64(r.Start), End: int64(r.End)}
}

func fromProto(r *evidencev1.Range) evidence.Range {
	return evidence.Range{Start: evidence.Time(r.GetStart()), End: evidence.Time(r.GetEnd())}
}

// floor rounds t down to a multiple of d.
func floor(t evidence.Time, d time.Duration) evidence.Time {
	return t - t%evidence.Time(d.Milliseconds())
}
