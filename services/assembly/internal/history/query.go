package history

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// punctual is the largest offset from the current time for which services share one read.
const punctual = 6 * step

// tracedResources selects the resources of spans, which have the addresses of services.
const tracedResources = entity.ItemsSeries + `{signal="traces"}`

// query is one read of service statistics.
type query struct {
	*Reader
	aligner
	in interval
	// relative reports that each sender has its own range; see aligner.
	relative bool
	// operationsOf is the ID of the service whose operations are read, if any.
	operationsOf string
	// senders, if not nil, has the only services whose series are read.
	senders map[string]bool
	scope   scope
	view    assemblyv1.StatisticsView
	graph   *graph
	// probe selects the resources of some services that are sending; see coveredLength.
	probe string
}

// scope determines the series that a query reads.
type scope int

const (
	scopeGraph    scope = iota // all statistics of nodes and edges
	scopeNodes                 // all statistics of nodes
	scopeRequests              // the requests of services
	scopeCharges               // the request ledger
)

// listed returns the interval whose services are listed. A range without an end also lists idle ones.
func (r Range) listed(now int64) interval {
	in, _ := r.resolve(now)
	if r.End.IsZero() {
		in.start = min(in.start, roundDown(now-idleListing, step))
	}
	return in
}

// discover returns a query whose graph has the nodes and edges to list, without statistics.
func (rd *Reader) discover(ctx context.Context, r Range) (*query, error) {
	now := rd.Now().UnixMilli()
	in, length := r.resolve(now)
	q := &query{
		Reader: rd, aligner: aligner{now, length, make(map[sender]progress)}, in: in,
		relative: r.Start.IsZero() && r.End.IsZero(), graph: newGraph(now, length),
	}

	names := []string{spanseries.Spans, spanseries.EdgeClient, spanseries.EdgeConnect, tracedResources}
	if q.relative {
		names = append(names, spanseries.InstanceRequests)
	}

	found, err := rd.readLastTimes(ctx, r.listed(now), names...)
	if err != nil {
		return nil, err
	}

	q.graph.index = newIndex(found)
	q.probe = probeOf(found)

	for _, s := range found {
		if s.GetName() == entity.ItemsSeries {
			continue
		}
		if s.GetName() != spanseries.InstanceRequests {
			q.graph.declare(s)
		}

		for _, key := range []sender{{service: senderOf(s)}, instanceOf(s)} {
			q.progress[key] = q.progress[key].with(s)
		}
	}
	return q, q.countMixedEdges(ctx, r.listed(now))
}

// countMixedEdges declares the edges that have asynchronous and synchronous calls again, with the values of their series.
func (q *query) countMixedEdges(ctx context.Context, listed interval) error {
	clients := map[string]bool{}
	mixed := map[edgeKey]bool{}

	for key, e := range q.graph.edges {
		if !e.isMixed() {
			continue
		}

		for _, s := range slices.Concat(e.asynchronous, e.synchronous) {
			clients[s.GetLabels()[spanseries.Client]] = true
		}

		mixed[key] = true
		e.asynchronous = nil
		e.synchronous = nil
	}

	if len(mixed) == 0 {
		return nil
	}

	matcher := "{" + spanseries.Client + oneOf(clients) + "}"
	found, err := q.read(ctx, listed, total, spanseries.EdgeClient+matcher, spanseries.EdgeConnect+matcher)

	for _, s := range found {
		if mixed[q.graph.keyOf(s)] {
			q.graph.declare(s)
		}
	}
	return err
}

// oneOf returns the operator and the value of a matcher for a set of values.
func oneOf(values map[string]bool) string {
	var patterns []string
	for _, value := range slices.Sorted(maps.Keys(values)) {
		patterns = append(patterns, regexp.QuoteMeta(value))
	}
	return fmt.Sprintf("=~%q", strings.Join(patterns, "|"))
}

// measure adds the statistics to the graph, and sets the length over which it computes rates.
func (q *query) measure(ctx context.Context) error {
	if q.view == assemblyv1.StatisticsView_STATISTICS_VIEW_NAMES {
		return nil
	}

	reads, ctx := errgroup.WithContext(ctx)

	reads.Go(func() error { return q.addStatistics(ctx) })
	reads.Go(func() (err error) {
		q.graph.covered, err = q.coveredLength(ctx, q.in, q.length, q.probe)
		return err
	})
	return reads.Wait()
}

func (q *query) addStatistics(ctx context.Context) error {
	all, err := q.readAll(ctx)
	if err != nil {
		return err
	}

	for _, s := range all {
		q.graph.add(s)
	}
	return nil
}

func (q *query) readAll(ctx context.Context) (all []*series, err error) {
	if !q.relative {
		return q.readTotals(ctx, q.in, q.selectors(""))
	}

	for senders, ends := range q.groups() {
		found, err := q.readAround(ctx, ends, q.selectors(senders))
		if err != nil {
			return nil, err
		}

		all = append(all, found...)
	}
	q.trim(all)
	return all, nil
}

// groups returns the possible ends of the range by sender condition; see selectors. Services with a
// large delay or skew form a separate group because they need many more individual windows.
func (q *query) groups() map[string]interval {
	current := roundUp(q.now, step)
	near, far := interval{current, current}, interval{current, current}
	var patterns []string
	for service, ends := range q.endsByService() {
		group := &near
		if ends.start < current-punctual || ends.end > current+punctual {
			group, patterns = &far, append(patterns, regexp.QuoteMeta(service))
		}

		*group = interval{min(group.start, ends.start), max(group.end, ends.end)}
	}
	if len(patterns) == 0 {
		return map[string]interval{"": near}
	}

	pattern := strings.Join(patterns, "|")
	return map[string]interval{fmt.Sprintf("!~%q", pattern): near, fmt.Sprintf("=~%q", pattern): far}
}

// endsByService returns the possible ends of the ranges of each service and its instances.
func (q *query) endsByService() map[string]interval {
	all := make(map[string]interval)
	for key, p := range q.progress {
		if q.senders != nil && !q.senders[key.service] {
			continue
		}

		ends := p.ends(q.now)
		if other, ok := all[key.service]; ok {
			ends = interval{min(ends.start, other.start), max(ends.end, other.end)}
		}

		all[key.service] = ends
	}
	return all
}

// readAround returns the increments of every range that ends within ends. Only the windows at which
// a range may start or end are read individually.
func (q *query) readAround(ctx context.Context, ends interval, sel selection) ([]*series, error) {
	head := interval{ends.start - step, ends.end}
	tail := interval{ends.start - q.length, min(ends.end-q.length, head.start)}
	all, err := q.readTotals(ctx, interval{tail.end, head.start}, sel)
	if err != nil {
		return nil, err
	}

	for _, in := range []interval{tail, head} {
		found, err := q.read(ctx, in, step, slices.Concat(sel.totals, sel.load)...)
		if err != nil {
			return nil, err
		}

		all = append(all, found...)
	}
	return all, nil
}

func (q *query) readTotals(ctx context.Context, in interval, sel selection) ([]*series, error) {
	var totals, load []*series

	reads, ctx := errgroup.WithContext(ctx)

	reads.Go(func() (err error) {
		totals, err = q.read(ctx, in, total, sel.totals...)
		return err
	})
	reads.Go(func() (err error) {
		load, err = q.read(ctx, in, peakResolution(q.length), sel.load...)
		return err
	})

	err := reads.Wait()
	return append(totals, load...), err
}

// peakResolution returns the length of the intervals among which peak concurrency is the highest.
// The longer ones match the rollups of the metric store.
func peakResolution(length int64) int64 {
	const maxIntervals = 72
	for _, d := range []time.Duration{5 * time.Second, time.Minute, 5 * time.Minute, time.Hour} {
		if length <= maxIntervals*d.Milliseconds() {
			return d.Milliseconds()
		}
	}
	return (6 * time.Hour).Milliseconds()
}

// selection holds the selectors of series that are summed over the range, and of load counters.
type selection struct{ totals, load []string }

// selectors selects the series whose sender, as defined by senderOf, satisfies a condition such as
// =~"a|b". An empty condition selects all.
func (q *query) selectors(senders string) (sel selection) {
	allowed := `!=""`
	if q.senders != nil {
		allowed = oneOf(q.senders)
	}

	add := func(to *[]string, name, senderLabel string, matchers ...string) {
		matchers = append(matchers, senderLabel+allowed)
		if senders != "" {
			matchers = append(matchers, senderLabel+senders)
		}

		*to = append(*to, name+"{"+strings.Join(matchers, ",")+"}")
	}
	addEdges := func(to *[]string, name string) {
		add(to, name, spanseries.Client, spanseries.ClientKind+`=""`)
		add(to, name, spanseries.Server, spanseries.ClientKind+`!=""`)
	}

	// The aligner needs these series to choose the range of each sender.
	add(&sel.totals, spanseries.InstanceRequests, spanseries.Service)
	addEdges(&sel.totals, spanseries.EdgeClient)

	switch q.scope {
	case scopeRequests:
		return sel
	case scopeCharges:
		for _, name := range []string{spanseries.Entries, spanseries.ChargedSeconds, spanseries.ChargedCalls, spanseries.ChargedEntries} {
			add(&sel.totals, name, spanseries.Service)
		}
		return sel
	case scopeGraph:
		addEdges(&sel.totals, spanseries.EdgeTransit)
		addEdges(&sel.totals, spanseries.EdgeConnect)
	}

	if q.view == assemblyv1.StatisticsView_STATISTICS_VIEW_BASIC {
		return sel
	}

	for _, name := range []string{spanseries.InFlight, spanseries.Busy} {
		add(&sel.load, name, spanseries.Service, spanseries.SpanName+`=""`)
		addEdges(&sel.load, name)
	}
	if q.operationsOf != "" {
		service := fmt.Sprintf("%s=%q", spanseries.Service, q.operationsOf)
		add(&sel.totals, spanseries.Spans, spanseries.Service, service)
		add(&sel.load, spanseries.InFlight, spanseries.Service, service, spanseries.SpanName+`!=""`)
		add(&sel.load, spanseries.Busy, spanseries.Service, service, spanseries.SpanName+`!=""`)
	}
	return sel
}
