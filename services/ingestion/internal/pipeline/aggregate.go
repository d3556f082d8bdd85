package pipeline

import (
	"fmt"
	"slices"
	"time"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/ottlexpr"
)

// Limits of an aggregation window.
const (
	minWindow = 100 * time.Millisecond
	maxWindow = time.Minute
)

// aggregate merges the selected items that have the same groupKey into the first of them.
type aggregate struct {
	when   condition
	window time.Duration // 0 aggregates within one request
	merger operation
}

// groupKey identifies the items that are merged. Fields that do not apply are zero.
type groupKey struct {
	parent      string // see parentID
	content     string // the values to compare, with maps and arrays as hashes
	start, time pcommon.Timestamp
}

// group is the first item with a groupKey, and the totals of those merged into it.
type group struct {
	item
	count       int64
	first, last pcommon.Timestamp // of log records
}

func (c *compiler) aggregate(s otlp.Signal, cfg *aggregateConfig, f *configErrors) operation {
	a := &aggregate{when: c.condition(s, cfg.When, f.at("when"))}
	if cfg.Window != nil {
		a.window = *cfg.Window
		if a.window < minWindow || a.window > maxWindow {
			f.at("window").add("%s, want %s to %s", a.window, minWindow, maxWindow)
		}
	}

	switch s {
	case otlp.SignalMetrics:
		a.merger = newPointMerger(cfg, f)
	case otlp.SignalLogs:
		a.merger = c.logMerger(cfg, a.window, f)
	default:
		f.add("only metrics and logs can be aggregated")
	}
	return a
}

func (a *aggregate) apply(r *run, e *entry) outcome {
	if selected, out := a.when.matches(r, e); !selected {
		return out
	}
	if !r.meter.Charge(e.SizeBytes / ottlexpr.BytesPerStep) {
		return outcomeOverLimit
	}
	return a.merger.apply(r, e)
}

// parentID returns a string that is equal for items with equal resources, scopes and metrics.
func (r *run) parentID(e *entry) string {
	key := [2]any{e.Scope, e.Metric}
	if id, ok := r.parentIDs[key]; ok {
		return id
	}

	scope := e.Scope.Scope()
	id := fmt.Sprintf("%#v %#v %q", e.Resource.Resource().Attributes().AsRaw(), scope.Attributes().AsRaw(),
		[]string{e.Resource.SchemaUrl(), e.Scope.SchemaUrl(), scope.Name(), scope.Version()})
	if m := e.Metric; r.in.Signal == otlp.SignalMetrics {
		monotonic := m.Type() == pmetric.MetricTypeSum && m.Sum().IsMonotonic()
		id += fmt.Sprintf("%q %d %d %t %#v", []string{m.Name(), m.Unit(), m.Description()}, m.Type(), temporality(m), monotonic, m.Metadata().AsRaw())
	}

	r.parentIDs[key] = id
	return id
}

// Window returns how long the caller should batch requests for a destination before calling Run:
// the longest aggregation window on any path to it, or 0.
func (s *Set) Window(signal otlp.Signal, destination string) (longest time.Duration) {
	reaches := map[*pipeline]bool{}
	leadsThere := func(t *target) bool {
		if reaches[t.pipeline] {
			return true
		}
		return t.pipeline == nil && s.destinations[t.destination] == destination
	}

	// In reverse topological order, the targets of a route have been visited.
	for _, p := range slices.Backward(s.pipelines) {
		reachable := destination == DefaultDestination
		for _, st := range slices.Backward(p.stages) {
			switch op := st.op.(type) {
			case *route:
				isConditional := op.when != (condition{})
				reachableByLaterStage := reachable && isConditional
				reachable = reachableByLaterStage || slices.ContainsFunc(op.to, leadsThere)
			case *aggregate:
				if reachable && p.signal == signal {
					longest = max(longest, op.window)
				}
			}
		}

		reaches[p] = reachable
	}
	return longest
}
