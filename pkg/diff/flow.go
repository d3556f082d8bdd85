package diff

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxFlows limits the result of Flows, and maxRouteFlows the routes of one entity in it.
	maxFlows      = 100
	maxRouteFlows = 20
	// maxStatuses limits Flow.Statuses.
	maxStatuses = 2
	// perceivedSeconds is the added time below which a span of a flow is not slow. It is a guess.
	perceivedSeconds = 0.05
)

// Flow counts the requests to an entity or to one of its routes, or the calls from one entity to another. Its fields are
// documented in the protobuf message Flow.
type Flow struct {
	// Caller may be nil.
	Entity, Caller *identity.Entity
	Route, Noun    string
	Now, Before    FlowCounts
	Statuses       []string
	IsSteady       bool
	// Chart.Draw sets the series.
	Totals, Slow, Failed, MeanSeconds []float32

	// failed and succeeded divide all, without the spans that only wait. timed has the rows of the mean time.
	all, failed, succeeded, timed []*row
	// limits has the seconds from which a span of each step is slow.
	limits map[step]float64
}

// FlowCounts holds the figures of a flow in one period.
type FlowCounts struct{ Total, Failed, Slow, MeanSeconds float64 }

// workKey is a kind of spans of one edge. A finding about several of its steps counts among all of it, as a flow does.
type workKey struct {
	edge
	role  summary.Role
	flags summary.Flags
}

func (r *row) work() workKey {
	if r.Role != summary.Request {
		return workKey{edge: r.edge, role: r.Role}
	}

	return workKey{edge: r.edge, role: r.Role, flags: r.Flags & (summary.Background | summary.Probe)}
}

// totalOf returns the spans among which some rows are counted: the spans of their step or, if they have several, of their work.
func totalOf(rows []*row, steps groups[step], works groups[workKey]) *group {
	if own := groupBy(rows, (*row).step).keys; len(own) == 1 {
		return steps.get(own[0])
	}

	all := &group{}
	for w := range groupBy(rows, (*row).work).all {
		all.add(works.get(w).rows...)
	}

	return all
}

// Flows returns the requests to the services that in.Scope names, the routes among them that fail or are slow, and the
// calls of these services. The flows with most failed and slow spans are first. It returns the errors of Compare.
func Flows(in *Input, table *identity.Table) ([]*Flow, error) {
	c := &comparison{Input: in, table: table}
	if err := c.selectRows(); err != nil {
		return nil, err
	}

	roots, err := c.scopeRoots()
	if err != nil {
		return nil, err
	}

	requests := filter(c.requests, func(r *row) bool { return roots[r.sender] && r.Flags&summary.Probe == 0 })
	calls := filter(c.spans, func(r *row) bool { return roots[r.sender] && r.callee != nil && r.callee != r.sender })

	var flows []*Flow

	for _, g := range groupBy(requests, (*row).work).all {
		flows = append(flows, c.flowOf(g))
		flows = append(flows, c.routeFlows(g)...)
	}

	for _, g := range groupBy(calls, (*row).work).all {
		flows = append(flows, c.flowOf(g))
	}

	return worstFlows(flows, maxFlows), nil
}

func (c *comparison) routeFlows(requests *group) (flows []*Flow) {
	for s, g := range groupBy(requests.rows, (*row).step).all {
		if f := c.flowOf(g); f.Now.Failed+f.Now.Slow > 0 {
			f.Route = s.title()
			flows = append(flows, f)
		}
	}

	return worstFlows(flows, maxRouteFlows)
}

func worstFlows(flows []*Flow, limit int) []*Flow {
	slices.SortStableFunc(flows, func(a, b *Flow) int { return cmp.Compare(b.Now.Failed+b.Now.Slow, a.Now.Failed+a.Now.Slow) })

	return flows[:min(len(flows), limit)]
}

func (c *comparison) flowOf(all *group) *Flow {
	top := all.largest()
	f := &Flow{Entity: top.entities()[0], Noun: top.noun(), IsSteady: c.isSteady(all), all: all.rows, limits: map[step]float64{}}

	if top.callee != nil {
		f.Caller = top.sender
	}

	steps := groupBy(all.rows, (*row).step)

	for s, g := range steps.all {
		usual := &g.before
		if usual.Count < minBaselineCount {
			usual = &all.before
		}

		if usual.Count >= minBaselineCount {
			f.limits[s] = slowFactor*usual.Quantile(0.9) + perceivedSeconds
		}
	}

	failed := unusualFailures(steps)
	f.setRows(failed)
	f.Statuses = frequentStatuses(failed)

	timed := &group{}
	timed.add(f.timed...)

	f.Now = FlowCounts{Total: all.now.Count, Failed: failed.now.Count, MeanSeconds: timed.now.Mean()}
	f.Before = FlowCounts{Total: all.before.Count, Failed: failed.before.Count, MeanSeconds: timed.before.Mean()}

	for _, r := range f.succeeded {
		if r.inBaseline {
			f.Before.Slow += f.slowAmong(r, &r.Counts)
		} else {
			f.Now.Slow += f.slowAmong(r, &r.Counts)
		}
	}

	return f
}

// unusualFailures returns the unusual endings of some steps, without the spans that succeed after an error.
func unusualFailures(steps groups[step]) *group {
	failed := &group{}

	for _, g := range unusualEndings(steps) {
		if g.rows[0].Outcome != summary.Warning {
			failed.add(g.rows...)
		}
	}

	return failed
}

// setRows divides the rows of f.
func (f *Flow) setRows(failed *group) {
	f.failed = failed.rows

	isFailed := map[*row]bool{}
	for _, r := range failed.rows {
		isFailed[r] = true
	}

	for _, r := range filter(f.all, func(r *row) bool { return !r.waits() }) {
		if !isFailed[r] {
			f.succeeded = append(f.succeeded, r)
		}

		// The time of a failed call is a part of its own finding.
		if f.Caller == nil || r.Outcome != summary.Failed {
			f.timed = append(f.timed, r)
		}
	}
}

// slowAmong returns the number of slow spans in some counts of the key of a row.
func (f *Flow) slowAmong(r *row, counts *summary.Counts) float64 {
	limit, hasLimit := f.limits[r.step()]
	if !hasLimit {
		return 0
	}

	return countAbove(counts, limit)
}

// frequentStatuses omits the codes of less than a tenth of the failures.
func frequentStatuses(failed *group) (statuses []string) {
	byStatus := groupBy(failed.current(), func(r *row) string { return r.Status })

	for status, g := range byStatus.all {
		if status != "" && g.now.Count >= (1-dominantShare)*failed.now.Count {
			statuses = append(statuses, status)
		}
	}

	slices.SortStableFunc(statuses, func(a, b string) int { return cmp.Compare(byStatus.get(b).now.Count, byStatus.get(a).now.Count) })

	return statuses[:min(len(statuses), maxStatuses)]
}
