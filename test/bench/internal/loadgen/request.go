package loadgen

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	collectortracev1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// SpansPerTrace is the number of spans in a generated trace.
const SpansPerTrace = 8

// Shape describes the contents of an export request.
type Shape struct {
	Spans              int // the last trace is incomplete unless this is a multiple of SpansPerTrace
	Resources          int // 1 to 6; remaining services share the first resource
	ResourceAttributes int // per resource, at least 3
	// PerService selects a chain of four services, each of which exports Spans spans in a request of
	// its own. Resources must be 4.
	PerService bool
}

// ShopShape has six services with minimal resources.
func ShopShape(spans int) Shape { return Shape{Spans: spans, Resources: 6, ResourceAttributes: 3} }

// WideShape has the resource attributes that SDKs typically detect in Kubernetes.
func WideShape(spans int) Shape { return Shape{Spans: spans, Resources: 4, ResourceAttributes: 12} }

// SDKShape is like WideShape, but grouped as SDKs export spans: a request has the spans of one
// service, and each trace is spread over four requests.
func SDKShape(spans int) Shape {
	return Shape{Spans: spans, Resources: 4, ResourceAttributes: 12, PerService: true}
}

// roundSpans returns the number of spans whose IDs are generated together.
func (s Shape) roundSpans() int {
	if s.PerService {
		return s.Spans * s.Resources
	}
	return s.Spans
}

func (s Shape) steps() []Step {
	if s.PerService {
		return chainSteps()
	}
	return Steps()
}

// Source supplies the request bodies for one connection.
type Source interface {
	// Next returns a body that is valid until the next call.
	Next(now time.Time) []byte
}

// Step is the template of one span in the generated trace.
type Step struct {
	Service string
	Name    string
	kind    tracev1.Span_SpanKind
	parent  int // index, or -1 for the root
	from    time.Duration
	to      time.Duration
}

// Steps returns the spans of the generated trace, a checkout across six services.
func Steps() []Step {
	const ms = time.Millisecond
	return []Step{
		{"frontend", "POST /orders/{order}/checkout", tracev1.Span_SPAN_KIND_SERVER, -1, 0, 80 * ms},
		{"cart", "CartService/GetCart", tracev1.Span_SPAN_KIND_SERVER, 0, 2 * ms, 20 * ms},
		{"stock", "StockService/Reserve", tracev1.Span_SPAN_KIND_SERVER, 1, 4 * ms, 18 * ms},
		{"stock", "SELECT stock.items", tracev1.Span_SPAN_KIND_CLIENT, 2, 5 * ms, 15 * ms},
		{"payment", "PaymentService/Charge", tracev1.Span_SPAN_KIND_SERVER, 0, 22 * ms, 60 * ms},
		{"shipping", "ShippingService/Quote", tracev1.Span_SPAN_KIND_SERVER, 0, 61 * ms, 70 * ms},
		{"frontend", "render confirmation", tracev1.Span_SPAN_KIND_INTERNAL, 0, 71 * ms, 79 * ms},
		{"mail", "orders process", tracev1.Span_SPAN_KIND_CONSUMER, 0, 72 * ms, 95 * ms},
	}
}

// chainSteps returns a trace in which each of four services handles a request and makes a call.
func chainSteps() []Step {
	const ms, server, client = time.Millisecond, tracev1.Span_SPAN_KIND_SERVER, tracev1.Span_SPAN_KIND_CLIENT
	return []Step{
		{"frontend", "POST /orders/{order}/checkout", server, -1, 0, 80 * ms},
		{"frontend", "CartService/Checkout", client, 0, 2 * ms, 76 * ms},
		{"cart", "CartService/Checkout", server, 1, 3 * ms, 75 * ms},
		{"cart", "PaymentService/Charge", client, 2, 10 * ms, 70 * ms},
		{"payment", "PaymentService/Charge", server, 3, 11 * ms, 69 * ms},
		{"payment", "StockService/Reserve", client, 4, 20 * ms, 40 * ms},
		{"stock", "StockService/Reserve", server, 5, 21 * ms, 39 * ms},
		{"stock", "SELECT stock.items", client, 6, 25 * ms, 35 * ms},
	}
}

// patch is a position in an encoded request that is rewritten for each export.
type patch struct {
	pos    int
	n      int           // number of the trace or the span
	offset time.Duration // offset from the request's time
}

// Request is an encoded ExportTraceServiceRequest whose IDs and timestamps are rewritten in place.
// It is not safe for concurrent use.
type Request struct {
	Shape  Shape
	Body   []byte
	seed   uint64
	Round  uint64
	traces []patch
	spans  []patch
	times  []patch
	users  []patch
	// With Shape.PerService, Body is the concatenation of one request per service. sizes holds their
	// lengths, and unsent is the number that Next has yet to return in this round.
	sizes  []int
	unsent int
	// UserCount is the number of distinct user.id values. If 0, the values are not rewritten.
	UserCount uint64
}

// NewRequest encodes a request of the given shape.
func NewRequest(spec Shape) (*Request, error) {
	d := requestBuilder{shape: spec, rand: rand.New(rand.NewPCG(1, 1)), base: uint64(rand.New(rand.NewPCG(1, 2)).Int64N(1<<60) + 1<<60)}
	m := d.message()
	body, err := proto.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}

	r := &Request{Shape: spec, Body: body}
	if spec.PerService {
		for i := range m.ResourceSpans {
			r.sizes = append(r.sizes, proto.Size(&collectortracev1.ExportTraceServiceRequest{ResourceSpans: m.ResourceSpans[i : i+1]}))
		}
	}

	for n, id := range d.traceIDs {
		r.traces = append(r.traces, find(body, id, patch{n: n})...)
	}

	for n, id := range d.spanIDs {
		r.spans = append(r.spans, find(body, id, patch{n: n})...)
	}

	for n, user := range d.users {
		r.users = append(r.users, find(body, []byte(user), patch{n: n})...)
	}

	for offset := range d.times {
		r.times = append(r.times, find(body, binary.LittleEndian.AppendUint64(nil, d.base+uint64(offset)), patch{offset: offset})...)
	}
	return r, nil
}

// WithSeed returns a copy of r. Copies with different seeds below 65536 generate disjoint IDs.
func (r *Request) WithSeed(seed uint64) *Request {
	other := *r
	other.Body, other.seed = slices.Clone(r.Body), seed
	return &other
}

// find returns a patch for each occurrence of value in body. Placeholder values are random and long
// enough not to match by accident.
func find(body, value []byte, m patch) []patch {
	var found []patch
	for at := 0; ; at++ {
		i := bytes.Index(body[at:], value)
		if i < 0 {
			return found
		}

		at += i
		m.pos = at
		found = append(found, m)
	}
}

// Next implements Source, with new IDs and spans that end just before now. With Shape.PerService,
// consecutive calls return the parts of the same traces, callees first.
func (r *Request) Next(now time.Time) []byte {
	if r.unsent == 0 {
		r.nextRound(now)
		r.unsent = len(r.sizes)
	}
	if !r.Shape.PerService {
		return r.Body
	}
	r.unsent--
	from := 0
	for _, size := range r.sizes[:r.unsent] {
		from += size
	}
	return r.Body[from : from+r.sizes[r.unsent]]
}

func (r *Request) nextRound(now time.Time) {
	r.Round++
	base := r.Base(r.Round)
	for _, m := range r.traces {
		trace := TraceAt(base, m.n)
		copy(r.Body[m.pos:], trace[:])
	}
	if r.UserCount > 0 {
		for _, m := range r.users {
			copy(r.Body[m.pos:], UserName(mix(base+uint64(m.n/SpansPerTrace))%r.UserCount))
		}
	}

	for _, m := range r.spans {
		binary.BigEndian.PutUint64(r.Body[m.pos:], mix(base+uint64(m.n)))
	}

	start := now.Add(-time.Second)
	for _, m := range r.times {
		binary.LittleEndian.PutUint64(r.Body[m.pos:], uint64(start.Add(m.offset).UnixNano()))
	}
}

// Base returns the value from which the IDs of a round are derived.
func (r *Request) Base(round uint64) uint64 { return r.seed<<48 ^ round*uint64(r.Shape.roundSpans()) }

// TraceAt returns the ID of trace n in the round with the given base.
func TraceAt(base uint64, n int) (trace [16]byte) {
	binary.BigEndian.PutUint64(trace[:], mix(^(base + uint64(n))))
	binary.BigEndian.PutUint64(trace[8:], mix(base+uint64(n)))
	return trace
}

// UserName returns the user.id value of user n.
func UserName(n uint64) string { return fmt.Sprintf("user-%08x", uint32(n)) }

// mix is a bijection that makes sequential IDs look random to probabilistic sampling. It is the
// finalizer of SplitMix64 (Steele, Lea, Flood: Fast splittable pseudorandom number generators,
// 2014).
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// requestBuilder builds a request with placeholder IDs and timestamps.
type requestBuilder struct {
	shape    Shape
	rand     *rand.Rand
	base     uint64 // the request's time, in nanoseconds
	traceIDs [][]byte
	spanIDs  [][]byte
	users    []string // by span
	times    map[time.Duration]struct{}
}

func (b *requestBuilder) message() *collectortracev1.ExportTraceServiceRequest {
	b.times = map[time.Duration]struct{}{}
	m := &collectortracev1.ExportTraceServiceRequest{}
	scopes := map[string]*tracev1.ScopeSpans{} // by service
	steps, spans := b.shape.steps(), b.shape.roundSpans()
	for _, s := range steps {
		switch {
		case scopes[s.Service] != nil:
		case len(m.ResourceSpans) < b.shape.Resources:
			scopes[s.Service] = &tracev1.ScopeSpans{Scope: &commonv1.InstrumentationScope{Name: "shop/" + s.Service, Version: "1.4.2"}}
			m.ResourceSpans = append(m.ResourceSpans, &tracev1.ResourceSpans{
				Resource:   &resourcev1.Resource{Attributes: resourceAttributes(s.Service)[:b.shape.ResourceAttributes]},
				ScopeSpans: []*tracev1.ScopeSpans{scopes[s.Service]},
			})
		default:
			scopes[s.Service] = m.ResourceSpans[0].ScopeSpans[0]
		}
	}

	for len(b.spanIDs) < spans {
		trace, first := b.id(16), len(b.spanIDs)
		b.traceIDs = append(b.traceIDs, trace)
		for i, s := range steps[:min(SpansPerTrace, spans-first)] {
			n := len(b.spanIDs)
			b.spanIDs = append(b.spanIDs, b.id(8))
			server := s.Service
			if b.shape.PerService && s.kind == tracev1.Span_SPAN_KIND_CLIENT && i+1 < len(steps) {
				server = steps[i+1].Service
			}

			span := b.span(n, s, server)
			span.TraceId, span.SpanId = trace, b.spanIDs[n]
			if s.parent >= 0 {
				span.ParentSpanId = b.spanIDs[first+s.parent]
			}

			scopes[s.Service].Spans = append(scopes[s.Service].Spans, span)
		}
	}
	return m
}

func resourceAttributes(service string) []*commonv1.KeyValue {
	return []*commonv1.KeyValue{
		StringAttribute("service.name", service), StringAttribute("service.version", "1.4.2"), StringAttribute("host.name", service+"-7d9c5b6f4-x2x7k"),
		StringAttribute("service.namespace", "shop"), StringAttribute("service.instance.id", service+"-7d9c5b6f4-x2x7k"),
		StringAttribute("deployment.environment.name", "production"), StringAttribute("cloud.region", "eu-central-1"),
		StringAttribute("k8s.namespace.name", "shop"), StringAttribute("k8s.node.name", "worker-12"), StringAttribute("process.runtime.name", "go"),
		StringAttribute("telemetry.sdk.language", "go"), StringAttribute("telemetry.sdk.name", "opentelemetry"),
	}
}

// span returns span n without IDs. It has ten attributes; 20% of spans have an event and 2% an
// error.
func (b *requestBuilder) span(n int, s Step, server string) *tracev1.Span {
	skew := time.Duration(n/SpansPerTrace) * 131 * time.Microsecond // varies start time and duration between traces
	path, user := fmt.Sprintf("/orders/%06d", b.rand.IntN(1e6)), UserName(uint64(b.rand.Uint32()))
	b.users = append(b.users, user)
	span := &tracev1.Span{
		Name: s.Name, Kind: s.kind, Flags: 1,
		StartTimeUnixNano: b.time(s.from + skew), EndTimeUnixNano: b.time(s.to + 2*skew),
		Attributes: []*commonv1.KeyValue{
			StringAttribute("http.request.method", "POST"), StringAttribute("url.path", path),
			StringAttribute("server.address", server+".shop.svc"), intAttribute("server.port", 8080),
			StringAttribute("user.id", user), StringAttribute("user_agent.original", "Mozilla/5.0 (Linux; Android 16; Pixel 9) shop/5.12.0 Mobile Safari"),
			StringAttribute("network.peer.address", fmt.Sprintf("10.0.%d.%d", b.rand.IntN(256), b.rand.IntN(256))),
			StringAttribute("thread.name", fmt.Sprintf("worker-%02d", b.rand.IntN(100))),
			intAttribute("http.response.status_code", 200), StringAttribute("shop.region", "eu-central-1"),
		},
	}
	if n%5 == 0 {
		span.Events = []*tracev1.Span_Event{{
			TimeUnixNano: b.time(s.from + skew + time.Millisecond), Name: "cache.miss",
			Attributes: []*commonv1.KeyValue{StringAttribute("cache.key", fmt.Sprintf("order:%06d", b.rand.IntN(1e6)))},
		}}
	}
	if n%50 == 0 {
		span.Status = &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "upstream returned 503"}
	}
	return span
}

func (b *requestBuilder) time(offset time.Duration) uint64 {
	b.times[offset] = struct{}{}
	return b.base + uint64(offset)
}

func (b *requestBuilder) id(size int) []byte {
	id := make([]byte, 0, 16)
	for len(id) < size {
		id = binary.BigEndian.AppendUint64(id, b.rand.Uint64())
	}
	return id
}

// StringAttribute returns an OTLP attribute with a string value.
func StringAttribute(key, value string) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: value}}}
}

func intAttribute(key string, value int64) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: value}}}
}
