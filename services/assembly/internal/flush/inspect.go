package flush

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// inspectSample is the number of traces per tenant and decision batch that feed the clock skew and
// data quality statistics. Traces close in arbitrary order, so the first few are a fair sample.
const inspectSample = 32

// inspect runs the analyses that need a complete trace, once per trace.
func (fl *Flusher) inspect(traces []*livetraces.Trace) {
	now := fl.cfg.Now()
	sampled := make(map[string]int)
	for _, t := range traces {
		if t.Inspected {
			continue
		}

		t.Inspected = true
		fl.load(t)
		fl.examine(t, now)
		if sampled[t.Tenant] < inspectSample {
			sampled[t.Tenant]++
			clocks.Observe(fl.cfg.Clocks.Get(t.Tenant), fl.view.ClockTrace(), now)
			t.Quality = &model.TraceQuality{
				Services: slices.Clone(fl.view.Services), Complete: model.MissingSpans(fl.view.Tree) == 0, Conflicting: t.Conflicting > 0,
			}
		}
	}
}

// inspectRemaining inspects the uninspected tail of the waiting list. It searches backwards because
// the list grows long during a sampling outage.
func (fl *Flusher) inspectRemaining() {
	waiting := fl.cfg.Live.Waiting()
	from := len(waiting)
	for from > 0 && !waiting[from-1].Inspected {
		from--
	}
	fl.inspect(waiting[from:])
}

// maxOrphanedTraces bounds the traces tracked while waiting for a missing parent.
const maxOrphanedTraces = 10_000

// faultDetectors holds one tenant's state of control-flow fault detection.
type faultDetectors struct {
	orphans     *control.OrphanTracker
	propagation *control.PropagationDetector
}

func newFaultDetectors(cfg *Config) *faultDetectors {
	return &faultDetectors{
		orphans: control.NewOrphanTracker(cfg.OrphanTimeout, maxOrphanedTraces),
		// Spans arrive soon after they end, and a trace closes when idle or at its maximum wait.
		propagation: control.NewPropagationDetector(cfg.TraceMaxWait + 2*cfg.TraceIdleTimeout),
	}
}

// examine runs the fault detectors on t, which must be loaded in the view.
func (fl *Flusher) examine(t *livetraces.Trace, now time.Time) {
	w, tv := fl.detectors.Get(t.Tenant), &fl.view
	fl.analyzed = model.ControlTrace{TraceView: tv, TraceID: t.ID}
	t.Signs = fl.analyzer.Analyze(&fl.analyzed)
	fl.report(t.Tenant, now, t.Signs.Faults...)
	t.Signs.Faults = nil
	if f, ok := tv.ReuseFault(t.ID); ok {
		fl.report(t.Tenant, now, f)
	}

	for _, i := range tv.Tree.Order {
		e, server := &tv.Entries[i], fl.unmatchedTarget(i)
		if server == "" || !w.propagation.WantsCall(server, e.Start, e.End, now) {
			continue
		}

		url := tv.AttrText(i, semconv.URLFull.Keys()...)
		if url == "" {
			url = tv.AttrText(i, semconv.URLPath.Keys()...)
		}
		w.propagation.AddCall(server, control.Call{
			Trace: t.ID, Span: e.ID, Client: tv.ServiceID(i), Start: e.Start, End: e.End, URL: url,
		}, now)
	}

	for _, i := range tv.Tree.Roots {
		// A root with a link started a new trace deliberately.
		if e := &tv.Entries[i]; tree.Kind(e.Kind) == tree.Server && e.Links == 0 && w.propagation.WantsRequest(e.Start, e.End) {
			w.propagation.AddRequest(control.Request{
				Trace: t.ID, Span: e.ID, Service: tv.ServiceID(i), Operation: tv.Operation(i), Start: e.Start, End: e.End,
				Address: tv.AttrText(i, semconv.OwnServerAddress.Keys()...), Path: tv.AttrText(i, semconv.URLPath.Keys()...),
			})
		}
	}
}

// unmatchedTarget returns the service or host that span i called if it has no server span, or "".
func (fl *Flusher) unmatchedTarget(i int32) string {
	tv := &fl.view
	peer := tv.Endpoint(i)
	if peer.Kind == spanclass.NoPeer || !tv.Tree.Spans[i].Kind.Sends() {
		return ""
	}

	for _, child := range tv.Tree.Children(i) {
		if s := &tv.Tree.Spans[child]; s.Kind > tree.Internal && !s.Connect {
			return "" // the call continues in the child
		}
	}

	var name [64]byte
	target := fl.cfg.SpanMetrics.ServiceAt(tv.Tenant(), tv.ServiceID(i), string(peer.AppendName(name[:0])))
	if target == "" {
		target = string(peer.Location)
	}
	if target == tv.ServiceID(i) || target == tv.Service(i) {
		return ""
	}
	return target
}

// detectControlFaults checks the decisions of a round and adds changed faults to c.
func (fl *Flusher) detectControlFaults(decided []decision.DecidedTrace, outcomes []checkpoint.Outcome, c *tracestore.Commit) {
	for i, r := range decided {
		t, late := r.Trace, outcomes[i].Late()
		if orphans := fl.detectors.Get(t.Tenant).orphans; !late {
			orphans.Watch(t.ID, t.Signs.Orphans, c.Time)
		} else if orphans.Watched(t.ID) {
			for j := range t.Entries {
				orphans.ObserveSpan(t.ID, t.Entries[j].ID, c.Time)
			}
		}
		fl.detectConflict(r, &outcomes[i], c.Time)
	}

	c.Faults = make(map[string][]control.SavedFault)
	for tenant, registry := range fl.cfg.Faults.All() {
		var err error
		if c.Faults[tenant], err = registry.Changes(); err != nil {
			fl.cfg.Log.Error("failed to encode control faults", "error", err)
		}
	}
}

// detectConflict reports a fault if another decision on the trace contradicts the local one.
func (fl *Flusher) detectConflict(r decision.DecidedTrace, o *checkpoint.Outcome, now time.Time) {
	decideTime := r.Decision.GetDecideTime() // nil if the proposal won
	before := r.Trace.Opened
	if r.Decision.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
		before = r.Trace.Due // another replica may have kept it early while it was open here
	}

	elsewhere := decideTime != nil && decideTime.AsTime().UnixNano() < before
	q := control.DecisionInfo{
		Late: elsewhere || o.Late(), Failed: r.Trace.Failed, Unsampled: r.Trace.Signs.Unsampled,
		Upgraded: r.Decision.GetUpgraded() && o.NewKept, // report only the first fragment
	}
	q.Final, q.Proposed = decision.ControlVerdict(r.Decision), decision.ControlVerdict(r.Proposed)
	cause, detail := q.Conflict()
	if cause == "" {
		return
	}
	fl.load(r.Trace)
	tv := &fl.view
	at, _ := tv.First()
	f := control.Fault{Cause: cause, Trace: r.Trace.ID, Location: control.Location{Service: tv.ServiceID(at), Operation: tv.Operation(at)}}
	f.Detail = fmt.Sprintf("%s %s: %s", f.Service, f.Operation, detail)
	fl.report(r.Trace.Tenant, now, f)
}

// reportOverdue reports parents and propagated contexts that have not arrived in time.
func (fl *Flusher) reportOverdue(now time.Time) {
	for tenant, d := range fl.detectors.All() {
		fl.report(tenant, now, d.orphans.Expire(now)...)
		fl.report(tenant, now, d.propagation.Detect(now)...)
	}
}

func (fl *Flusher) report(tenant string, now time.Time, faults ...control.Fault) {
	for _, f := range faults {
		f.Tenant = tenant
		fl.cfg.ReportFault(f, now)
	}
}
