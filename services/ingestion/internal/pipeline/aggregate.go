package pipeline

import (
	"encoding/binary"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/expr"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// Limits of an aggregation window.
const (
	minWindow = 100 * time.Millisecond
	maxWindow = time.Minute
)

// finalizer is an operation that updates the remaining items after the stage has seen all of them.
type finalizer interface {
	finalize(r *run, kept []entry)
}

// aggregation holds the settings common to log and metric aggregation.
type aggregation struct {
	when   *expr.Program // nil selects all items
	window time.Duration // 0 aggregates within one request
}

func (c *compiler) aggregate(s otlp.Signal, cfg *aggregateConfig, f *configErrors) operation {
	a := aggregation{when: c.condition(s, expr.Items, cfg.When, f.at("when"))}
	if cfg.Window != nil {
		if a.window = *cfg.Window; a.window < minWindow || a.window > maxWindow {
			f.at("window").add("%s, want %s to %s", a.window, minWindow, maxWindow)
		}
	}
	switch s {
	case otlp.SignalMetrics:
		return c.points(a, cfg, f)
	case otlp.SignalLogs:
		return c.records(a, cfg, f)
	}
	f.add("only metrics and logs can be aggregated")
	return &logAggregator{aggregation: a}
}

// Window returns how long the caller should batch requests for a destination before calling Run:
// the longest aggregation window on any path to it, or 0.
func (s *Set) Window(signal otlp.Signal, destination string) (longest time.Duration) {
	w := reachability{set: s, to: destination, memo: map[*pipeline]bool{}}
	for _, p := range s.bySignal[signal] {
		for i, st := range p.stages {
			a, ok := st.op.(interface{ windowSize() time.Duration })
			if ok && a.windowSize() > longest && w.reaches(p.stages[i:]) {
				longest = a.windowSize()
			}
		}
	}
	return longest
}

// reachability determines, with memoization, which pipelines reach a destination.
type reachability struct {
	set  *Set
	to   string
	memo map[*pipeline]bool
}

// reaches reports whether an item entering stages can reach the destination. Routes are acyclic.
func (re *reachability) reaches(stages []*stage) bool {
	for _, st := range stages {
		r, ok := st.op.(*route)
		if !ok {
			continue
		}
		for i := range r.to {
			if re.target(&r.to[i]) {
				return true
			}
		}
		if r.when == nil {
			return false
		}
	}
	return re.to == DefaultDestination
}

func (re *reachability) target(t *target) bool {
	if t.pipeline == nil {
		return re.set.destinations[t.destination] == re.to
	}
	reaches, ok := re.memo[t.pipeline]
	if !ok {
		reaches = re.reaches(t.pipeline.stages)
		re.memo[t.pipeline] = reaches
	}
	return reaches
}

func (a *aggregation) windowSize() time.Duration { return a.window }

// selected reports whether an item should be aggregated, and returns its outcome if not.
func (a *aggregation) selected(r *run, e *entry) (selected bool, otherwise outcome) {
	if a.when == nil {
		return true, outcomeKept
	}
	r.bind(e)
	matched, ok := r.evalCondition(a.when)
	if !ok {
		return false, outcomeOverLimit
	}
	return matched, outcomeKept
}

// accumulators holds the aggregation state of the current stage.
type accumulators struct {
	byKey   map[string]int32 // grouping key to index in points or records
	points  []pointAccumulator
	records []logAccumulator
	key     []byte
	pairs   [][]byte // retained attributes of the current point
	// canonical maps each group, by level, to the first identical one. byContent indexes those by
	// content.
	canonical [3]map[int32]int32
	byContent map[string]int32
}

func newAccumulators() accumulators {
	return accumulators{byKey: map[string]int32{}, byContent: map[string]int32{}, canonical: [3]map[int32]int32{{}, {}, {}}}
}

func (a *accumulators) reset() {
	clear(a.byKey)
	clear(a.byContent)
	clear(a.points)
	clear(a.records)
	a.points, a.records = a.points[:0], a.records[:0]
	for level := range a.canonical {
		clear(a.canonical[level])
	}
}

// canonical returns the index of the first group with the same content and ancestors.
func (r *run) canonical(level int, at int32) int32 {
	p := &r.acc
	if first, ok := p.canonical[level][at]; ok {
		return first
	}
	g := &r.batch.Levels[level][at]
	parent := int32(-1)
	if level > 0 {
		parent = r.canonical(level-1, g.Parent)
	}
	key := append(make([]byte, 0, 64), byte(level), byte(g.Kind))
	key = binary.AppendVarint(key, int64(parent))
	for _, part := range [][]byte{g.Self, g.Rest, g.Data} {
		key = append(binary.AppendUvarint(key, uint64(len(part))), part...)
	}
	first, ok := p.byContent[string(key)]
	if !ok {
		first = at
		p.byContent[string(key)] = at
	}
	p.canonical[level][at] = first
	return first
}

// keyPrefix starts an item's grouping key with its canonical scope or metric.
func (r *run) keyPrefix(e *entry) []byte {
	level := record.Scopes
	if r.in.Signal == otlp.SignalMetrics {
		level = record.Metrics
	}
	return binary.AppendVarint(r.acc.key[:0], int64(r.canonical(level, e.Group)))
}
