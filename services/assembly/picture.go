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

// source is a scanned request that spans lie in. Its view has no spans of its own: entries say where they are.
type source struct {
	view otlp.Traces
	// services by resource.
	services []string
	// keys that stubs refer to.
	keys []otlp.Keys
	// received is when it came in, in Unix ns; 0: not known.
	received int64
	// tenant that sent it; empty: not known.
	tenant string
}

// entry is one span of a trace: what assembly looks at again and again, and where the rest is.
type entry struct {
	id, parent id.Span
	// start and end in Unix ns, as sent.
	start, end uint64
	raw        otlp.Range
	name       otlp.Range
	state      otlp.Range
	keys       otlp.Keys
	resource   int32
	scope      int32
	// part is the index of the source in the trace that the entry belongs to.
	part   int32
	kind   uint8
	status uint8
	// flags are the W3C trace flags and whether the parent is remote.
	flags uint16
	// links are at most 255, and at most 1 where the span was read by its stub.
	links uint8
}

// entrySize is what a span is charged beside its bytes, for the bounds on memory: about what an entry takes. While its trace is small,
// it takes less.
const entrySize = 96

func entryOf(s *otlp.Span, part int32) entry {
	return entry{
		id: s.ID, parent: s.Parent, start: s.Start, end: s.End, raw: s.Raw, name: s.Name, state: s.State, keys: s.Keys,
		resource: s.Resource, scope: s.Scope, part: part, kind: s.Kind, status: s.Status,
		flags: uint16(s.Flags), links: uint8(min(s.Links, math.MaxUint8)),
	}
}

// near tells that two entries have one resource.
func (e *entry) near(o *entry) bool { return e.part == o.part && e.resource == o.resource }

func (e *entry) failed() bool { return e.status == otlp.StatusError }

// picture is a whole trace laid out to be looked at, in memory that is used again. It is not kept.
type picture struct {
	sources []*source
	entries []entry
	// services of the trace, sorted; spans name them by index.
	services []string
	spans    []tree.Span
	tree     *tree.Tree
	work     tree.Workload

	builder tree.Builder
	own     []*source

	// group of each span among those of its row.
	group []int32
	// met are the groups in the order in which spans have them, numbers finds them, and place is where they go in the row.
	met     []met
	numbers map[operation]int32
	place   []int32

	// laid is the trace that layTrace laid out last, if nothing else was since.
	laid *trace
}

// operation is a span name of a service, by the number of that.
type operation struct {
	service int32
	name    string
}

type met struct {
	Group
	number int32
}

// layTrace fills the picture with a trace that is not stored, which has closed.
func (p *picture) layTrace(t *trace) {
	p.own = p.own[:0]
	for _, part := range t.parts {
		p.own = append(p.own, &part.batch.source)
	}
	p.lay(p.own, t.entries)
	p.laid = t
}

// lay fills the picture with the spans of the sources.
func (p *picture) lay(sources []*source, entries []entry) {
	p.sources, p.entries, p.laid = sources, entries, nil
	p.services, p.spans = p.services[:0], p.spans[:0]
	for i := range entries {
		if i > 0 && entries[i].near(&entries[i-1]) {
			continue
		}
		name := p.service(int32(i))
		if at, found := slices.BinarySearch(p.services, name); !found {
			p.services = slices.Insert(p.services, at, name)
		}
	}
	number := 0
	for i := range entries {
		e := &entries[i]
		if i == 0 || !e.near(&entries[i-1]) {
			number, _ = slices.BinarySearch(p.services, p.service(int32(i)))
		}
		p.spans = append(p.spans, tree.Span{
			ID: e.id, Parent: e.parent, Start: e.start, End: e.end, Service: int32(number), Kind: tree.Kind(e.kind), Error: e.failed(),
		})
	}
	p.tree = p.builder.Build(p.spans)
}

// view gives the bytes that span i lies in.
func (p *picture) view(i int32) *otlp.Traces { return &p.sources[p.entries[i].part].view }

// service of span i.
func (p *picture) service(i int32) string {
	e := &p.entries[i]
	return p.sources[e.part].services[e.resource]
}

// operation is the name of span i.
func (p *picture) operation(i int32) string { return p.view(i).Text(p.entries[i].name) }

// attr finds an attribute of span i.
func (p *picture) attr(i int32, key string) (otlp.Value, bool) {
	e := &p.entries[i]
	if !e.keys.May(key) { // most often
		return otlp.Value{}, false
	}
	return p.view(i).SpanAttr(&otlp.Span{Raw: e.raw, Keys: e.keys}, key)
}

// attrText gives the first of the attributes that span i has as text; empty without any.
func (p *picture) attrText(i int32, keys ...string) string {
	var room [64]byte // for most there is one allocation
	return string(p.appendAttr(room[:0], i, keys...))
}

// appendAttr appends what attrText gives.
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

// first gives the span that a list shows for the trace: its first root, else its first span.
func (p *picture) first() (i int32, root bool) {
	if len(p.tree.Roots) > 0 {
		return p.tree.Roots[0], true
	}
	return p.tree.Order[0], false
}

// worked is how long spans worked on the critical path: without the gaps, in which a message waited.
func (p *picture) worked(trace id.Trace) time.Duration {
	var ns uint64
	for _, s := range critical.Find(p.tree, p.links(trace)).Segments {
		if s.Span != tree.None {
			ns += s.End - s.Start
		}
	}
	return length(ns)
}

// deepestFailure gives the span with an error that is furthest from its top, the first of several; tree.None without.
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

// sampledBy is what a decision has spans say.
func sampledBy(d *samplingv1.Decision) threshold.State {
	t, err := threshold.Parse(d.GetThreshold())
	return threshold.State{Threshold: t, Sampled: err == nil}
}

// openPicture scans stored fragments, or spans like them, into a picture of their own. Its entries are in the order in
// which the spans are in the fragments.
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

// spanFrame is about what a span takes in a request beside its own bytes.
const spanFrame = 32

// write gives the entries as a request made by w, those of one source, resource and scope together. If they were sampled their
// tracestates say so.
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
