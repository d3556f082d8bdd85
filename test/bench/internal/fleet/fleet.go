// Package fleet generates the traces, pod metrics and logs of a layered system of services. The
// telemetry is simple, because it serves to measure cost and delay and not accuracy.
package fleet

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	logs "go.opentelemetry.io/proto/otlp/logs/v1"
	metrics "go.opentelemetry.io/proto/otlp/metrics/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
)

const (
	layers           = 4
	routesPerService = 5
	// PodsPerService and SeriesPerPod determine the number of metric series.
	PodsPerService, SeriesPerPod = 3, 80
	// The export intervals are in seconds. That of spans is the default of the SDKs.
	spanInterval, metricInterval = 5, 30
)

type service struct {
	name     string
	layer    int
	pods     []*pod
	routes   []route
	requests int
	// rollouts counts the replacements of all pods.
	rollouts int
}

type route struct {
	path     string
	median   time.Duration // self time
	callees  []callee
	database bool
}

type callee struct {
	service *service
	route   int
}

type pod struct {
	resource *resource.Resource
	node     string
	start    time.Time
	totals   []float64
	spans    []*trace.Span
	records  []*logs.LogRecord
}

// Fault makes a service slow, or fails half of its requests.
type Fault struct {
	Service string
	Slow    bool
}

// Batch holds the exports of all pods in one second.
type Batch struct {
	Spans   []*trace.ResourceSpans
	Metrics []*metrics.ResourceMetrics
	Logs    []*logs.ResourceLogs
}

// Counts holds numbers of generated items.
type Counts struct{ Spans, Points, Records int }

// System is a simulated fleet. It is not safe for concurrent use.
type System struct {
	// Fault is the current fault. The zero value is none.
	Fault Fault
	// RolloutInterval, if set, is the time after which each service replaces its pods with a new version.
	RolloutInterval time.Duration
	// TracesPerSecond is the mean rate of requests to all entries, initially 100.
	TracesPerSecond float64
	// Exported counts the items that Second has returned.
	Exported Counts

	rand    *rand.Rand
	layers  [layers][]*service
	all     []*service
	seconds int
}

// New returns a system of n services whose counters begin at start. n must be at least 16. The
// topology and the traffic depend only on n.
func New(n int, start time.Time) *System {
	r := rand.New(rand.NewPCG(1, 0))

	s := &System{rand: r, TracesPerSecond: 100}
	for i := range n {
		v := &service{name: fmt.Sprintf("svc-%03d", i), layer: int(math.Sqrt(float64(i)/float64(n)) * layers)}
		for j := range PodsPerService {
			v.pods = append(v.pods, s.newPod(v, fmt.Sprint("node-", (i*PodsPerService+j)%(n/8+1)), start))
		}

		s.all = append(s.all, v)
		s.layers[v.layer] = append(s.layers[v.layer], v)
	}

	for _, v := range s.all {
		var dependencies []*service
		for i := 0; i < 5 && v.layer+1 < layers; i++ {
			next := s.layers[v.layer+1]
			dependencies = append(dependencies, next[r.IntN(len(next))])
		}

		database := v.layer > 0 && r.IntN(3) == 0
		for j := range routesPerService {
			rt := route{path: fmt.Sprintf("/api/resource%c/{id}", 'a'+j), median: time.Duration(2+r.IntN(10)) * time.Millisecond, database: database}
			for range min(len(dependencies), 1+r.IntN(2)) {
				rt.callees = append(rt.callees, callee{dependencies[r.IntN(len(dependencies))], r.IntN(routesPerService)})
			}

			v.routes = append(v.routes, rt)
		}
	}
	return s
}

func (s *System) newPod(v *service, node string, start time.Time) *pod {
	const hashAlphabet = "5679bcdf"

	name := fmt.Sprintf("%s-7d9f8b6c%c-%05x", v.name, hashAlphabet[v.rollouts%len(hashAlphabet)], s.rand.IntN(1<<20))
	r := &resource.Resource{Attributes: attributes(
		"service.name", v.name, "service.version", fmt.Sprint("1.4.", 2+v.rollouts), "service.instance.id", name, "k8s.pod.name", name,
		"k8s.namespace.name", "prod", "k8s.deployment.name", v.name, "k8s.node.name", node,
		"telemetry.sdk.language", "java", "telemetry.sdk.name", "opentelemetry")}

	return &pod{resource: r, node: node, start: start, totals: make([]float64, SeriesPerPod)}
}

// isReplaced reports whether pod j of service i is replaced now. The rollouts are spread evenly over time.
func (s *System) isReplaced(i, j int) bool {
	interval := int(s.RolloutInterval.Seconds())
	if interval == 0 {
		return false
	}

	// A pod is replaced when it has just exported its spans.
	turn := s.seconds + i*PodsPerService + j
	since := s.seconds%interval - i*interval/len(s.all) - j*metricInterval
	return turn%spanInterval == 0 && since > 0 && since <= spanInterval
}

func (s *System) replace(v *service, j int, now time.Time) {
	if j == 0 {
		v.rollouts++
	}

	v.pods[j] = s.newPod(v, v.pods[j].node, now)
}

// Faults returns faults of four services, from the busiest to a quiet one, by the traffic so far.
func (s *System) Faults() []Fault {
	active := slices.DeleteFunc(slices.Clone(s.all), func(v *service) bool { return v.layer == 0 || v.requests < s.seconds })
	slices.SortStableFunc(active, func(a, b *service) int { return cmp.Compare(b.requests, a.requests) })
	var faults []Fault
	for i := range 4 {
		faults = append(faults, Fault{Service: active[i*(len(active)-1)/3].name, Slow: i%2 == 0})
	}
	return faults
}

// Second returns the telemetry of the second that begins at now.
func (s *System) Second(now time.Time) (b Batch) {
	s.seconds++
	for at := s.rand.ExpFloat64() / s.TracesPerSecond; at < 1; at += s.rand.ExpFloat64() / s.TracesPerSecond {
		entry := callee{s.layers[0][s.rand.IntN(len(s.layers[0]))], s.rand.IntN(routesPerService)}
		s.serve(entry, append(s.id(), s.id()...), nil, uint64(now.UnixNano())+uint64(at*1e9)-1e9)
	}

	for i, v := range s.all {
		for j, p := range v.pods {
			turn := s.seconds + i*PodsPerService + j
			if len(p.spans) > 0 && turn%spanInterval == 0 {
				b.Spans = append(b.Spans, &trace.ResourceSpans{Resource: p.resource, ScopeSpans: []*trace.ScopeSpans{{Spans: p.spans}}})
				s.Exported.Spans += len(p.spans)
				p.spans = nil
			}
			if len(p.records) > 0 {
				b.Logs = append(b.Logs, &logs.ResourceLogs{Resource: p.resource, ScopeLogs: []*logs.ScopeLogs{{LogRecords: p.records}}})
				s.Exported.Records += len(p.records)
				p.records = nil
			}
			if turn%metricInterval == 0 {
				b.Metrics = append(b.Metrics, &metrics.ResourceMetrics{Resource: p.resource, ScopeMetrics: []*metrics.ScopeMetrics{{Metrics: s.measure(p, now)}}})
				s.Exported.Points += len(p.totals)
			}
			if s.isReplaced(i, j) {
				s.replace(v, j, now)
			}
		}
	}
	return b
}

// serve records one request and the calls that it makes. Times are Unix nanoseconds.
func (s *System) serve(c callee, traceID, parent []byte, start uint64) (end uint64, failed bool) {
	v, rt, p := c.service, c.service.routes[c.route], c.service.pods[s.rand.IntN(PodsPerService)]
	v.requests++
	span := func(name string, kind trace.Span_SpanKind, id, parent []byte, start, end uint64, failed bool, pairs ...string) {
		sp := &trace.Span{
			TraceId: traceID, SpanId: id, ParentSpanId: parent, Name: name, Kind: kind,
			StartTimeUnixNano: start, EndTimeUnixNano: end, Attributes: attributes(pairs...),
		}
		code := int64(200)
		if failed {
			code = 500
			sp.Status = &trace.Status{Code: trace.Status_STATUS_CODE_ERROR}
		}
		if pairs[0] == "http.request.method" {
			sp.Attributes = append(sp.Attributes, &common.KeyValue{Key: "http.response.status_code", Value: &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: code}}})
		}

		p.spans = append(p.spans, sp)
	}
	id := s.id()
	self := s.lognormal(rt.median)
	if s.Fault.Service == v.name && s.Fault.Slow {
		self += s.lognormal(300 * time.Millisecond)
	}

	end = start + self

	hasErrorFault := s.Fault.Service == v.name && !s.Fault.Slow
	own := s.rand.Float64() < 0.0005
	if !own && hasErrorFault {
		own = s.rand.Float64() < 0.5
	}

	failed = own
	if rt.database && !failed {
		took := s.lognormal(2 * time.Millisecond)
		span("SELECT items", trace.Span_SPAN_KIND_CLIENT, s.id(), id, end, end+took, false, "db.system.name", "postgresql", "db.namespace", "app",
			"server.address", v.name+"-db", "db.query.text", "SELECT * FROM items WHERE id = $1")
		end += took
	}

	for _, next := range rt.callees {
		if failed {
			break
		}

		call, began := s.id(), end
		end, failed = s.serve(next, traceID, call, began+s.lognormal(300*time.Microsecond))
		end += s.lognormal(300 * time.Microsecond)
		span("GET", trace.Span_SPAN_KIND_CLIENT, call, id, began, end, failed, "http.request.method", "GET", "server.address", next.service.name,
			"url.full", fmt.Sprintf("http://%s/api/resource%c/%d", next.service.name, 'a'+next.route, s.rand.IntN(1e6)))
	}

	item := s.rand.IntN(1e6)
	span("GET "+rt.path, trace.Span_SPAN_KIND_SERVER, id, parent, start, end, failed, "http.request.method", "GET", "http.route", rt.path, "url.scheme", "http",
		"url.path", fmt.Sprintf("/api/resource%c/%d", 'a'+c.route, item), "client.address", fmt.Sprint("192.0.2.", s.rand.IntN(250)), "user_agent.original", "okhttp/4.12.0")
	record := &logs.LogRecord{TimeUnixNano: end, TraceId: traceID, SpanId: id, SeverityNumber: logs.SeverityNumber_SEVERITY_NUMBER_INFO}
	if own {
		record.SeverityNumber = logs.SeverityNumber_SEVERITY_NUMBER_ERROR
		record.Body = text(fmt.Sprintf("cannot load item %d: invalid state", item))
		p.records = append(p.records, record)
	} else if s.rand.IntN(3) == 0 {
		record.Body = text(fmt.Sprintf("served item %d in %d ms", item, (end-start)/1e6))
		p.records = append(p.records, record)
	}
	return end, failed
}

// measure returns a pod's CPU and memory usage, and application gauges and counters with four series each.
func (s *System) measure(p *pod, now time.Time) (all []*metrics.Metric) {
	point := func(v float64, pairs ...string) *metrics.NumberDataPoint {
		return &metrics.NumberDataPoint{
			StartTimeUnixNano: uint64(p.start.UnixNano()), TimeUnixNano: uint64(now.UnixNano()),
			Attributes: attributes(pairs...), Value: &metrics.NumberDataPoint_AsDouble{AsDouble: v},
		}
	}
	gauge := func(name, unit string, points ...*metrics.NumberDataPoint) {
		all = append(all, &metrics.Metric{Name: name, Unit: unit, Data: &metrics.Metric_Gauge{Gauge: &metrics.Gauge{DataPoints: points}}})
	}
	noisy := func(v float64) float64 { return v * (1 + 0.05*s.rand.NormFloat64()) }
	gauge("container.cpu.usage", "{cpu}", point(noisy(0.2)))
	gauge("k8s.container.cpu_limit_utilization", "1", point(noisy(0.2)))
	gauge("container.memory.usage", "By", point(math.Round(noisy(4e8))))
	gauge("jvm.thread.count", "{thread}", point(math.Round(noisy(40))))

	for i := 4; i < len(p.totals); i += 4 {
		var points []*metrics.NumberDataPoint
		counter := i%8 == 0
		for j := i; j < min(i+4, len(p.totals)); j++ {
			if !counter {
				p.totals[j] = 0
			}

			p.totals[j] += math.Round(noisy(100))
			points = append(points, point(p.totals[j], "shard", fmt.Sprint(j-i)))
		}
		if name := fmt.Sprint("app.metric", i/4); counter {
			all = append(all, &metrics.Metric{Name: name, Data: &metrics.Metric_Sum{Sum: &metrics.Sum{
				DataPoints: points, IsMonotonic: true,
				AggregationTemporality: metrics.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE,
			}}})
		} else {
			gauge(name, "", points...)
		}
	}
	return all
}

func (s *System) id() []byte { return binary.BigEndian.AppendUint64(nil, s.rand.Uint64()|1) }

func (s *System) lognormal(median time.Duration) uint64 {
	return uint64(float64(median) * math.Exp(0.4*s.rand.NormFloat64()))
}

func text(s string) *common.AnyValue {
	return &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: s}}
}

func attributes(pairs ...string) (list []*common.KeyValue) {
	for pair := range slices.Chunk(pairs, 2) {
		list = append(list, &common.KeyValue{Key: pair[0], Value: text(pair[1])})
	}
	return list
}
