package model

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// TraceView indexes the spans of one trace. Reset reuses its buffers, so callers must not retain
// them. It is not safe for concurrent use.
type TraceView struct {
	Sources []*Source
	Entries []Entry
	// Services holds the service IDs, sorted and indexed by tree.Span.Service.
	Services []string
	spans    []tree.Span
	Tree     *tree.Tree
	Workload tree.Workload

	builder tree.Builder
	// hosts caches the host of each resource across traces.
	hosts map[*entity.Resolved][]byte

	// spanGroup holds each span's index into TraceSummary.Groups.
	spanGroup []int32
	// Reused by groups.
	seenGroups   []numberedGroup
	groupNumbers map[operationKey]int32
	sortedIndex  []int32
}

// operationKey is a service index and a span name.
type operationKey struct {
	service int32
	name    string
}

type numberedGroup struct {
	Group
	number int32
}

// Reset indexes the given spans, replacing the previous contents.
func (tv *TraceView) Reset(sources []*Source, entries []Entry) {
	tv.Sources, tv.Entries = sources, entries
	tv.Services, tv.spans = tv.Services[:0], tv.spans[:0]
	for i := range entries {
		if i > 0 && entries[i].sameResource(&entries[i-1]) {
			continue
		}

		service := tv.ServiceID(int32(i))
		if at, found := slices.BinarySearch(tv.Services, service); !found {
			tv.Services = slices.Insert(tv.Services, at, service)
		}
	}

	number := 0
	for i := range entries {
		e := &entries[i]
		if i == 0 || !e.sameResource(&entries[i-1]) {
			number, _ = slices.BinarySearch(tv.Services, tv.ServiceID(int32(i)))
		}

		tv.spans = append(tv.spans, tree.Span{
			ID: e.ID, Parent: e.Parent, Start: e.Start, End: e.End, Service: int32(number), Kind: tree.Kind(e.Kind), Error: e.Failed(),
			Failed: e.failed, Connect: e.connect,
		})
	}

	tv.Tree = tv.builder.Build(tv.spans)
	if tv.Tree.Ambiguous { // rare, so instances are not computed in advance
		for i := range entries {
			tv.spans[i].Instance = tv.Key(int32(i)).instance
		}

		tv.Tree = tv.builder.Build(tv.spans)
	}
}

// Truncate removes the spans that end after a time in Unix nanoseconds. The other spans keep the times that Align gave
// them. The view may become empty.
func (tv *TraceView) Truncate(until uint64) {
	if !slices.ContainsFunc(tv.Tree.Spans, func(s tree.Span) bool { return s.End > until }) {
		return
	}

	var ended []Entry

	for i, s := range tv.Tree.Spans {
		if e := tv.Entries[i]; s.End <= until {
			e.Start = s.Start
			e.End = s.End
			ended = append(ended, e)
		}
	}

	tv.Reset(tv.Sources, ended)
}

// Request returns the OTLP request that contains span i.
func (tv *TraceView) Request(i int32) *otlp.Traces { return &tv.Sources[tv.Entries[i].Part].View }

// Tenant returns the tenant of the trace, which must have at least one span.
func (tv *TraceView) Tenant() string { return tv.Sources[0].Tenant }

// Resource returns the entities of span i.
func (tv *TraceView) Resource(i int32) *entity.Resolved {
	e := &tv.Entries[i]
	return tv.Sources[e.Part].Resources[e.Resource]
}

// Service returns the plain service name of span i, for display.
func (tv *TraceView) Service(i int32) string { return tv.Resource(i).Service.Name }

// ServiceID returns the service ID of span i, for keys and comparisons.
func (tv *TraceView) ServiceID(i int32) string { return tv.Resource(i).ServiceID }

// Operation returns the name of span i.
func (tv *TraceView) Operation(i int32) string { return tv.Request(i).Text(tv.Entries[i].Name) }

func (tv *TraceView) attr(i int32, key string) (otlp.Value, bool) {
	e := &tv.Entries[i]
	if !e.Keys.MayContain(key) { // fast path
		return otlp.Value{}, false
	}
	return tv.Request(i).SpanAttr(&otlp.Span{Raw: e.Raw, Keys: e.Keys}, key)
}

// AttrText returns the first non-empty value of span i among keys, or "".
func (tv *TraceView) AttrText(i int32, keys ...string) string {
	var buf [64]byte // avoids a second allocation for short values
	return string(tv.AppendAttr(buf[:0], i, keys...))
}

// AppendAttr appends the result of AttrText to dst.
func (tv *TraceView) AppendAttr(dst []byte, i int32, keys ...string) []byte {
	for _, key := range keys {
		if v, ok := tv.attr(i, key); ok {
			if extended := v.AppendText(dst); len(extended) > len(dst) {
				return extended
			}
		}
	}
	return dst
}

// First returns the first root, or the first span if there is no root.
func (tv *TraceView) First() (i int32, root bool) {
	if len(tv.Tree.Roots) > 0 {
		return tv.Tree.Roots[0], true
	}
	return tv.Tree.Order[0], false
}

// CriticalPathTime returns the length of the critical path, excluding gaps such as queueing.
func (tv *TraceView) CriticalPathTime(trace id.Trace) time.Duration {
	var ns uint64
	for _, s := range critical.Find(tv.Tree, tv.Links(trace)).Segments {
		if s.Span != tree.None {
			ns += s.End - s.Start
		}
	}
	return Duration(ns)
}

// ParseView scans encoded spans into a new view, preserving their order.
func ParseView(fragments []Spans) (*TraceView, error) {
	return ParseViewCached(fragments, new(entity.Cache))
}

// ParseViewCached is like ParseView, but shares resolved resources with other calls.
func ParseViewCached(fragments []Spans, entities *entity.Cache) (*TraceView, error) {
	var sources []*Source
	count := 0

	for _, f := range fragments {
		count += f.Count()
	}

	entries := make([]Entry, 0, count)
	for _, f := range fragments {
		s := Source{View: otlp.Traces{Spans: make([]otlp.Span, 0, f.Count())}}
		if err := s.View.Scan(f.Request, otlp.LevelFraming); err != nil {
			return nil, err
		}

		for r := range s.View.Resources {
			s.Resources = append(s.Resources, entities.Resolve(&s.View.Groups, int32(r)))
		}

		spans := s.View.Spans
		s.View.Spans = nil
		for _, a := range slices.Concat(f.Arrivals, []Arrival{{Spans: uint64(len(spans))}}) {
			n := min(a.Spans, uint64(len(spans)))
			if n == 0 {
				continue
			}

			for i := range spans[:n] {
				traits := NewTraits(&s.View, &spans[i], nil)
				entries = append(entries, NewEntry(&spans[i], &traits, int32(len(sources))))
			}

			source := s
			source.Received, source.Tenant = a.Time, f.Tenant
			sources, spans = append(sources, &source), spans[n:]
		}
	}

	tv := new(TraceView)
	tv.Reset(sources, entries)
	return tv, nil
}

// spanOverhead is the approximate framing per span in a request, in bytes.
const spanOverhead = 32

// Encode writes entries as one request, grouped by source, resource and scope, and adds the
// sampling state, if any, to each tracestate. The result aliases the buffer of w.
func Encode(w *otlp.Writer, sources []*Source, entries []Entry, sampled threshold.State) Spans {
	order := make([]int32, len(entries))
	for i := range order {
		order[i] = int32(i)
	}
	slices.SortStableFunc(order, func(x, y int32) int { return compareOrigins(&entries[x], &entries[y]) })

	bytes := 0
	for i := range entries {
		bytes += int(entries[i].Raw.Len) + spanOverhead
	}
	w.Grow(bytes)

	var tenant string
	var arrivals []Arrival
	var state []byte
	for _, i := range order {
		e := &entries[i]
		from := sources[e.Part]
		tenant = from.Tenant
		if n := len(arrivals); n == 0 || arrivals[n-1].Time != from.Received {
			arrivals = append(arrivals, Arrival{Time: from.Received})
		}
		arrivals[len(arrivals)-1].Spans++
		v, span := &sources[e.Part].View, otlp.Span{Raw: e.Raw, Scope: e.Scope, TraceState: e.State}
		if !sampled.HasThreshold {
			w.AddSpan(v, &span)
			continue
		}

		state = threshold.AppendState(state[:0], v.BytesOf(e.State), sampled)
		w.AddSpanWithTraceState(v, &span, state)
	}
	return Spans{Tenant: tenant, Request: w.Bytes(), Arrivals: arrivals}
}

// compareOrigins orders entries by source, resource and scope.
func compareOrigins(a, b *Entry) int {
	if c := cmp.Compare(a.Part, b.Part); c != 0 {
		return c
	}
	if c := cmp.Compare(a.Resource, b.Resource); c != 0 {
		return c
	}
	return cmp.Compare(a.Scope, b.Scope)
}

// Title returns the service and name of span i, for messages.
func (tv *TraceView) Title(i int32) string { return tv.Service(i) + " " + tv.Operation(i) }

// Frame returns the service ID and operation of span i.
func (tv *TraceView) Frame(i int32) flame.Frame {
	return flame.Frame{Service: tv.ServiceID(i), Operation: tv.Operation(i)}
}

// Span returns the request that contains span i and a reference for reading its attributes.
func (tv *TraceView) Span(i int32) (*otlp.Traces, *otlp.Span) {
	e := &tv.Entries[i]
	return tv.Request(i), &otlp.Span{Raw: e.Raw, Keys: e.Keys, Resource: e.Resource}
}

// Links returns the span links and message edges among the spans, which belong to the given traces.
func (tv *TraceView) Links(traces ...id.Trace) []order.Link {
	links := order.Links(tv.Tree, func(i int32) iter.Seq[id.Span] {
		return func(yield func(id.Span) bool) {
			for _, t := range traces {
				tv.linked(t, i)(yield)
			}
		}
	})
	return append(links, order.Messages(tv.Tree, tv.message)...)
}

// linked yields the targets of span i's links into trace.
func (tv *TraceView) linked(trace id.Trace, i int32) iter.Seq[id.Span] {
	return func(yield func(id.Span) bool) {
		if tv.Entries[i].Links == 0 {
			return
		}

		view := tv.Request(i)
		for l := range view.Links(&otlp.Span{Raw: tv.Entries[i].Raw}) {
			if t, span := view.LinkTarget(l); t == trace && !yield(span) {
				return
			}
		}
	}
}

// message identifies the message that span i sent or received, or returns "".
func (tv *TraceView) message(i int32) string {
	return order.MessageOf(func(keys ...string) string { return tv.AttrText(i, keys...) })
}
