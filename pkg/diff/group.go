package diff

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// maxSourceTraces limits Source.Traces.
const maxSourceTraces = 3

// row is a row of either period, with its entities.
type row struct {
	*summary.Row
	edge
	inBaseline bool
}

// edge is an entity with the entity that it waits for. callee is nil for its own work.
type edge struct{ sender, callee *identity.Entity }

// step is a type of work, on any replica and for any request.
type step struct {
	edge
	role         summary.Role
	name, detail string
}

// operation is a type of request.
type operation struct {
	entity *identity.Entity
	name   string
}

func (r *row) step() step           { return step{r.edge, r.Role, r.Name, r.Detail} }
func (r *row) operation() operation { return operation{r.sender, r.Request} }
func (r *row) edgeKey() edge        { return r.edge }
func (r *row) isCall() bool         { return r.Role == summary.Call || r.Role == summary.Send }
func (r *row) hasError() bool       { return r.Outcome != summary.OK }
func (r *row) waits() bool          { return r.Flags&summary.Waits != 0 }

// namedStep omits the statement or path.
func (r *row) namedStep() step { return step{edge: r.edge, role: r.Role, name: r.Name} }

// entities returns the entity that is waited for first.
func (e edge) entities() []*identity.Entity {
	if e.callee == nil || e.callee == e.sender {
		return []*identity.Entity{e.sender}
	}

	return []*identity.Entity{e.callee, e.sender}
}

// group holds rows of both periods, and their sums.
type group struct {
	rows        []*row
	now, before summary.Counts

	// The first call of usualCount sets these. No rows may be added after that.
	usualEndings, rareEndings map[ending]float64
}

func (g *group) add(rows ...*row) {
	for _, r := range rows {
		g.rows = append(g.rows, r)

		if r.inBaseline {
			g.before.Add(&r.Counts)
		} else {
			g.now.Add(&r.Counts)
		}
	}
}

// where returns the part of g for which keep is true.
func (g *group) where(keep func(*row) bool) *group {
	part := &group{}
	part.add(filter(g.rows, keep)...)

	return part
}

// current returns the rows of the period.
func (g *group) current() []*row {
	return filter(g.rows, func(r *row) bool { return !r.inBaseline })
}

// largest returns the row with the highest count, preferring the period to the baseline. g must not be empty.
func (g *group) largest() *row {
	rows := g.current()
	if len(rows) == 0 {
		rows = g.rows
	}

	return slices.MaxFunc(rows, func(a, b *row) int { return cmp.Compare(a.Count, b.Count) })
}

// traces returns the examples of the period.
func (g *group) traces() map[id.Trace]bool {
	all := map[id.Trace]bool{}

	for _, r := range g.current() {
		for _, t := range r.Traces {
			all[t] = true
		}
	}

	return all
}

// onset returns the start of the first window of the period with observations.
func (g *group) onset() int64 { return max(0, g.now.First-eventtime.Step.Milliseconds()) }

// maxSourceNames keeps the search for the spans of a finding readable.
const maxSourceNames = 10

// source locates the spans of g. The examples come from its slowest rows.
func (g *group) source() Source {
	s := Source{Service: g.largest().Service, SpanName: g.largest().Name}

	rows := g.current()
	slices.SortStableFunc(rows, func(a, b *row) int { return cmp.Compare(b.Mean(), a.Mean()) })

	var names []string
	for _, r := range rows {
		names = append(names, r.Name)
	}

	if names = slices.Compact(slices.Sorted(slices.Values(names))); len(names) > 1 && len(names) <= maxSourceNames {
		s.SpanNames = names
	}

	for _, r := range rows {
		for _, t := range r.Traces {
			if len(s.Traces) < maxSourceTraces && !slices.Contains(s.Traces, t) {
				s.Traces = append(s.Traces, t)
			}
		}
	}

	return s
}

// message returns a message of the period with the most frequent template, in its original form if possible.
func (g *group) message() string {
	known := filter(g.current(), func(r *row) bool { return r.Template != summary.Overflow })
	if len(known) == 0 {
		return summary.Overflow
	}

	_, frequent := groupBy(known, func(r *row) string { return r.Template }).largest()

	if original := frequent.where(func(r *row) bool { return r.Text != "" }); len(original.rows) > 0 {
		return original.largest().Text
	}

	return frequent.largest().Template
}

// groups is a map that keeps its keys in the order of their first rows, so that results are deterministic.
type groups[K comparable] struct {
	keys  []K
	byKey map[K]*group
}

func groupBy[K comparable](rows []*row, keyOf func(*row) K) groups[K] {
	gs := groups[K]{byKey: map[K]*group{}}

	for _, r := range rows {
		key := keyOf(r)

		g := gs.byKey[key]
		if g == nil {
			g = &group{}
			gs.byKey[key] = g
			gs.keys = append(gs.keys, key)
		}

		g.add(r)
	}

	return gs
}

func (gs groups[K]) all(yield func(K, *group) bool) {
	for _, key := range gs.keys {
		if !yield(key, gs.byKey[key]) {
			return
		}
	}
}

// get returns an empty group for an unknown key.
func (gs groups[K]) get(key K) *group {
	if g := gs.byKey[key]; g != nil {
		return g
	}

	return &group{}
}

// largest returns the group with the highest count in the period. gs must not be empty.
func (gs groups[K]) largest() (K, *group) {
	key := slices.MaxFunc(gs.keys, func(a, b K) int { return cmp.Compare(gs.byKey[a].now.Count, gs.byKey[b].now.Count) })
	return key, gs.byKey[key]
}

func filter(rows []*row, keep func(*row) bool) (kept []*row) {
	for _, r := range rows {
		if keep(r) {
			kept = append(kept, r)
		}
	}

	return kept
}

// surprise returns the Poisson log likelihood ratio of a count against its expectation. It is negative for a deficit.
func surprise(count, expected float64) float64 {
	if count == 0 {
		return -expected
	}

	return math.Copysign(count*math.Log(count/expected)-count+expected, count-expected)
}

// isUnusual reports whether a count is new, or is well above its expectation.
func isUnusual(count, expected float64) bool {
	return count > 0 && (expected == 0 || surprise(count, usualVariation*expected) >= minSurprise)
}

// ratio returns 0 if total is 0.
func ratio(part, total float64) float64 {
	if total == 0 {
		return 0
	}

	return part / total
}

// saturate maps [0, ∞) to [0, 1), and half to 0.5.
func saturate(x, half float64) float64 { return x / (x + half) }
