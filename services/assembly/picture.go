package assembly

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/tree"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Source is a scanned OTLP request. View.Spans is empty; entries locate the spans instead.
type source struct {
	view otlp.Traces
	// Services holds the service name of each resource.
	services []string
	// Keys holds the distinct attribute key filters of the spans.
	keys []otlp.Keys
	// Received is the ingestion time in Unix nanoseconds, or 0 if unknown.
	received int64
	// Tenant is empty if unknown.
	tenant string
}

// Entry holds the frequently used fields of a span and the location of its encoding.
type entry struct {
	id, parent id.Span
	// Start and End are in Unix nanoseconds, as sent.
	start, end uint64
	raw        otlp.Range
	name       otlp.Range
	state      otlp.Range
	keys       otlp.Keys
	resource   int32
	scope      int32
	// Part is the index of the span's Source within its trace.
	part   int32
	kind   uint8
	status uint8
	// Flags holds the W3C trace flags and the remote-parent bits.
	flags uint16
	// Links is the number of links. It saturates at 255, or at 1 in small live traces.
	links uint8
}

// entrySize is the approximate memory per span in addition to its encoding. Spans of small traces
// use less.
const entrySize = 96

// NewEntry returns the entry of a span in the source with the given index.
func entryOf(s *otlp.Span, part int32) entry {
	return entry{
		id: s.ID, parent: s.Parent, start: s.Start, end: s.End, raw: s.Raw, name: s.Name, state: s.State, keys: s.Keys,
		resource: s.Resource, scope: s.Scope, part: part, kind: s.Kind, status: s.Status,
		flags: uint16(s.Flags), links: uint8(min(s.Links, math.MaxUint8)),
	}
}

// sameResource reports whether two entries share a resource.
func (e *entry) near(o *entry) bool { return e.part == o.part && e.resource == o.resource }

// Failed reports whether the span has an error status.
func (e *entry) failed() bool { return e.status == otlp.StatusError }

// TraceView indexes the spans of one trace. Reset reuses its buffers, so callers must not retain
// them. It is not safe for concurrent use.
type picture struct {
	sources []*source
	entries []entry
	// Services is sorted and indexed by tree.Span.Service.
	services []string
	spans    []tree.Span
	tree     *tree.Tree
	work     tree.Workload

	builder tree.Builder

	// spanGroup holds each span's index into TraceSummary.Groups.
	group []int32
	// Reused by groups.
	met     []met
	numbers map[operation]int32
	place   []int32
}

// operationKey is a service index and a span name.
type operation struct {
	service int32
	name    string
}

type met struct {
	Group
	number int32
}

// Reset indexes the given spans, replacing the previous contents.
func (p *picture) lay(sources []*source, entries []entry) {
	p.sources, p.entries = sources, entries
	p.services, p.spans = p.services[:0], p.spans[:0]
	for i := range entries {
		if i > 0 && entries[i].near(&entries[i-1]) {
			continue
		}
		name := p.Service(int32(i))
		if at, found := slices.BinarySearch(p.services, name); !found {
			p.services = slices.Insert(p.services, at, name)
		}
	}
	number := 0
	for i := range entries {
		e := &entries[i]
		if i == 0 || !e.near(&entries[i-1]) {
			number, _ = slices.BinarySearch(p.services, p.Service(int32(i)))
		}
		p.spans = append(p.spans, tree.Span{
			ID: e.id, Parent: e.parent, Start: e.start, End: e.end, Service: int32(number), Kind: tree.Kind(e.kind), Error: e.failed(),
		})
	}
	p.tree = p.builder.Build(p.spans)
}

// Request returns the OTLP request that contains span i.
func (p *picture) view(i int32) *otlp.Traces { return &p.sources[p.entries[i].part].view }

// Service returns the service name of span i.
func (p *picture) Service(i int32) string {
	e := &p.entries[i]
	return p.sources[e.part].services[e.resource]
}

// Operation returns the name of span i.
func (p *picture) operation(i int32) string { return p.view(i).Text(p.entries[i].name) }

func (p *picture) attr(i int32, key string) (otlp.Value, bool) {
	e := &p.entries[i]
	if !e.keys.May(key) { // fast path
		return otlp.Value{}, false
	}
	return p.view(i).SpanAttr(&otlp.Span{Raw: e.raw, Keys: e.keys}, key)
}

// AttrText returns the first non-empty value of span i among keys, or "".
func (p *picture) attrText(i int32, keys ...string) string {
	var room [64]byte // avoids a second allocation for short values
	return string(p.appendAttr(room[:0], i, keys...))
}

// AppendAttr appends the result of AttrText to dst.
func (p *picture) appendAttr(dst []byte, i int32, keys ...string) []byte {
	for _, key := range keys {
		if v, ok := p.attr(i, key); ok {
			if with := v.AppendText(dst); len(with) > len(dst) {
				return with
			}
		}
	}
	return dst
}

// First returns the first root, or the first span if there is no root.
func (p *picture) first() (i int32, root bool) {
	if len(p.tree.Roots) > 0 {
		return p.tree.Roots[0], true
	}
	return p.tree.Order[0], false
}

// CriticalPathTime returns the length of the critical path, excluding gaps such as queueing.
func (p *picture) worked(trace id.Trace) time.Duration {
	var ns uint64
	for _, s := range critical.Find(p.tree, p.links(trace)).Segments {
		if s.Span != tree.None {
			ns += s.End - s.Start
		}
	}
	return length(ns)
}

// deepestFailure returns the first of the deepest error spans, or tree.None.
func (p *picture) deepestFailure() int32 {
	if !slices.ContainsFunc(p.entries, func(e entry) bool { return e.failed() }) {
		return tree.None
	}
	depth := make([]int32, len(p.entries))
	for stack := slices.Clone(p.tree.Tops); len(stack) > 0; {
		i := stack[len(stack)-1]
		stack = append(stack[:len(stack)-1], p.tree.Children(i)...)
		if up := p.tree.Parent[i]; up != tree.None {
			depth[i] = depth[up] + 1
		}
	}
	best := tree.None
	for _, i := range p.tree.Order {
		if p.entries[i].failed() && (best == tree.None || depth[i] > depth[best]) {
			best = i
		}
	}
	return best
}

// SamplingState returns the tracestate values for spans kept by d.
func sampledBy(d *samplingv1.Decision) threshold.State {
	t, err := threshold.Parse(d.GetThreshold())
	return threshold.State{Threshold: t, Sampled: err == nil}
}

// ParseView scans encoded spans into a new view, preserving their order.
func openPicture(fragments []Spans) (*picture, error) {
	var sources []*source
	count := 0
	for _, f := range fragments {
		count += f.count()
	}
	entries := make([]entry, 0, count)
	for _, f := range fragments {
		s := source{view: otlp.Traces{Spans: make([]otlp.Span, 0, f.count())}}
		if err := s.view.Scan(f.Request, otlp.LevelFraming); err != nil {
			return nil, err
		}
		for r := range s.view.Resources {
			s.services = append(s.services, s.view.Service(int32(r)))
		}
		spans := s.view.Spans
		s.view.Spans = nil
		for _, a := range slices.Concat(f.Arrivals, []Arrival{{Spans: uint64(len(spans))}}) {
			n := min(a.Spans, uint64(len(spans)))
			if n == 0 {
				continue
			}
			for i := range spans[:n] {
				entries = append(entries, entryOf(&spans[i], int32(len(sources))))
			}
			together := s
			together.received, together.tenant = a.Time, a.Tenant
			sources, spans = append(sources, &together), spans[n:]
		}
	}
	p := new(picture)
	p.lay(sources, entries)
	return p, nil
}

// spanOverhead is the approximate framing per span in a request, in bytes.
const spanFrame = 32

// Encode writes entries as one request, grouped by source, resource and scope, and adds the
// sampling state, if any, to each tracestate. The result aliases the buffer of w.
func write(w *otlp.Writer, sources []*source, entries []entry, sampled threshold.State) Spans {
	order := make([]int32, len(entries))
	for i := range order {
		order[i] = int32(i)
	}
	slices.SortStableFunc(order, func(x, y int32) int {
		a, b := &entries[x], &entries[y]
		return cmp.Or(cmp.Compare(a.part, b.part), cmp.Compare(a.resource, b.resource), cmp.Compare(a.scope, b.scope))
	})
	bytes := 0
	for i := range entries {
		bytes += int(entries[i].raw.Len) + spanFrame
	}
	w.Grow(bytes)
	var arrivals []Arrival
	var state []byte
	for _, i := range order {
		e := &entries[i]
		from := sources[e.part]
		if n := len(arrivals); n == 0 || arrivals[n-1].Time != from.received || arrivals[n-1].Tenant != from.tenant {
			arrivals = append(arrivals, Arrival{Time: from.received, Tenant: from.tenant})
		}
		arrivals[len(arrivals)-1].Spans++
		v, span := &sources[e.part].view, otlp.Span{Raw: e.raw, Scope: e.scope, State: e.state}
		if !sampled.Sampled {
			w.AddSpan(v, &span)
			continue
		}
		state = threshold.AppendState(state[:0], v.BytesOf(e.state), sampled)
		w.AddSpanWithState(v, &span, state)
	}
	return Spans{Request: w.Bytes(), Arrivals: arrivals}
}
