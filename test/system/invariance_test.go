package system

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/test/harness/restcheck"
)

// Property: the series depend only on the telemetry, not on how it is delivered. One instance
// receives a random workload in order. Others receive it with items delayed by up to five minutes,
// in random batches, with repeated requests, and with a restart and a crash in the middle.
func TestIntegrationDeliveryChangesNoSeries(t *testing.T) {
	t.Parallel()

	seed, _ := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64)
	seed = cmp.Or(seed, rand.Uint64())
	t.Logf("RAPID_SEED=%d", seed)
	w := newWorkload(rand.New(rand.NewPCG(seed, 0)))
	flags := []string{"--assembly-trace-idle-timeout=1s", "--assembly-trace-max-wait=2s"}

	reference := startAll(t, t.TempDir(), flags...)
	reference.deliver(batchItems(w.items, func() int { return 200 }))
	requests := restcheck.Check{Get: "/api/v1/services/web", Query: w.timeRange(), Items: "service.red.requests", Reduce: "sum"}
	reference.gateway.await(time.Minute, "all requests", func() bool { return reference.measure(requests) == w.requests })

	for trial := range uint64(3) {
		rng := rand.New(rand.NewPCG(seed, trial+1))
		batches := w.perturb(rng)
		data, third := t.TempDir(), len(batches)/3
		s := startAll(t, data, flags...)
		s.deliver(batches[:third])
		s.gateway.await(time.Minute, "incomplete traces to be flushed", func() bool {
			l := s.ledger()
			return l.Pending == 0 && l.Received == s.accepted()
		})
		s.gateway.stop()
		s = startAll(t, data, flags...)
		s.deliver(batches[third : 2*third])
		kept := s.ledger().Kept
		s.gateway.await(time.Minute, "a flush", func() bool { l := s.ledger(); return l.Kept > kept || l.Pending == 0 })
		s.gateway.kill()
		s = startAll(t, data, flags...)
		s.deliver(batches[2*third:])
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			assert.Empty(c, firstDifferences(w.snapshot(c, reference), w.snapshot(c, s)))
		}, time.Minute, 2*time.Second, "trial %d", trial)
		s.gateway.stop()
	}
}

// workload is 20 minutes of all three signals, ordered by time.
type workload struct {
	start, end time.Time
	items      []workloadItem
	requests   float64 // of the service web, adjusted for head sampling
}

// workloadItem is one span, log record or data point.
type workloadItem struct {
	payload
	unixNano uint64
	sender   *resourcepb.Resource
}

func newWorkload(rng *rand.Rand) *workload {
	w := &workload{start: time.Now().Add(-time.Hour).Truncate(time.Minute)}
	w.end = w.start.Add(20 * time.Minute)
	web, mailer := resourceWith("service.name", "web"), resourceWith("service.name", "mailer")
	apis := []*resourcepb.Resource{
		resourceWith("service.name", "api", "service.namespace", "shop", "service.instance.id", "a", "service.version", "1"),
		resourceWith("service.name", "api", "service.namespace", "shop", "service.instance.id", "b", "service.version", "2"),
	}
	start, end := uint64(w.start.UnixNano()), uint64(w.end.UnixNano())
	for at := start; at < end-1e9; at += 1 + rng.Uint64N(2e9) {
		w.addRequest(rng, at, web, apis[rng.IntN(2)], mailer)
	}

	for _, api := range apis {
		total := int64(0)
		for at := start + 10e9; at <= end; at += 10e9 {
			n := rng.Int64N(100)
			total += n
			for _, m := range []*metricspb.Metric{
				gaugeMetric("queue.depth", at, float64(n)),
				counterMetric("jobs", metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA, at-10e9, at, n),
				counterMetric("tasks", metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE, start, at, total),
			} {
				w.items = append(w.items, workloadItem{metricPayload(api, m), at, api})
			}
		}
	}
	sortItems(w.items)
	return w
}

// addRequest adds a trace in which web calls api, which queries a database and notifies mailer.
func (w *workload) addRequest(rng *rand.Rand, at uint64, web, api, mailer *resourcepb.Resource) {
	id := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	trace, unit, failed := append(id(rng.Uint64()), id(rng.Uint64())...), 1e6+rng.Uint64N(20e6), rng.IntN(10) == 0
	traceState := ""
	if w.requests++; trace[9] >= 0x80 {
		traceState = "ot=th:8"
		w.requests++
	}

	add := func(r *resourcepb.Resource, self, parent uint64, kind tracepb.Span_SpanKind, name string, from, to uint64, attrs ...string) {
		span := &tracepb.Span{
			TraceId: trace, SpanId: id(self), Kind: kind, Name: name, TraceState: traceState,
			StartTimeUnixNano: at + from*unit, EndTimeUnixNano: at + to*unit, Attributes: keyValues(attrs...),
		}
		if parent != 0 {
			span.ParentSpanId = id(parent)
		}
		if failed && self <= 4 {
			span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}

		w.items = append(w.items, workloadItem{spanPayload(r, span), span.GetEndTimeUnixNano(), r})
	}
	queue := []string{"messaging.system", "kafka", "messaging.destination.name", "orders"}
	add(web, 1, 0, tracepb.Span_SPAN_KIND_SERVER, "GET /", 0, 12)
	add(web, 2, 1, tracepb.Span_SPAN_KIND_INTERNAL, "handler", 1, 11)
	add(web, 3, 2, tracepb.Span_SPAN_KIND_CLIENT, "GET", 2, 10, "server.address", "api.internal")
	add(api, 4, 3, tracepb.Span_SPAN_KIND_SERVER, "GET /orders", 3, 9)
	add(api, 5, 4, tracepb.Span_SPAN_KIND_CLIENT, "SELECT", 4, 6, "db.system.name", "postgresql", "server.address", "db")
	add(api, 6, 4, tracepb.Span_SPAN_KIND_PRODUCER, "send orders", 7, 8, queue...)
	add(mailer, 7, 6, tracepb.Span_SPAN_KIND_CONSUMER, "process orders", 14, 20, queue...)

	record := &logspb.LogRecord{TimeUnixNano: at, Body: anyString(fmt.Sprintf("order %d saved", rng.IntN(1000)))}
	w.items = append(w.items, workloadItem{logPayload(api, record), at, api})
}

func counterMetric(name string, temporality metricspb.AggregationTemporality, start, end uint64, value int64) *metricspb.Metric {
	return &metricspb.Metric{Name: name, Data: &metricspb.Metric_Sum{Sum: &metricspb.Sum{
		AggregationTemporality: temporality, IsMonotonic: true,
		DataPoints: []*metricspb.NumberDataPoint{{StartTimeUnixNano: start, TimeUnixNano: end, Value: &metricspb.NumberDataPoint_AsInt{AsInt: value}}},
	}}}
}

func sortItems(items []workloadItem) {
	slices.SortStableFunc(items, func(a, b workloadItem) int { return cmp.Compare(a.unixNano, b.unixNano) })
}

// perturb delays each sender and each item, batches the items and repeats some requests.
func (w *workload) perturb(rng *rand.Rand) (batches []payload) {
	items, delays := slices.Clone(w.items), map[*resourcepb.Resource]uint64{}
	for i, item := range items {
		delays[item.sender] = cmp.Or(delays[item.sender], rng.Uint64N(uint64(3*time.Minute)))
		items[i].unixNano += delays[item.sender] + rng.Uint64N(uint64(2*time.Minute))
	}
	sortItems(items)

	for _, b := range batchItems(items, func() int { return 1 + rng.IntN(200) }) {
		if batches = append(batches, b); rng.IntN(5) == 0 {
			batches = append(batches, batches[max(0, len(batches)-1-rng.IntN(20))])
		}
	}
	return batches
}

// batchItems combines runs of size() items into one request per signal.
func batchItems(items []workloadItem, size func() int) (batches []payload) {
	for len(items) > 0 {
		n, bodies := min(size(), len(items)), map[string][]byte{}
		for _, item := range items[:n] {
			bodies[item.path] = append(bodies[item.path], item.body...)
		}

		for _, path := range slices.Sorted(maps.Keys(bodies)) {
			batches = append(batches, payload{path, bodies[path]})
		}

		items = items[n:]
	}
	return batches
}

func (s *system) deliver(batches []payload) {
	s.t.Helper()

	for _, b := range batches {
		resp, body := s.postOTLP(b)
		require.Equal(s.t, http.StatusOK, resp.StatusCode, body)
	}
}

func (w *workload) timeRange() map[string]string {
	return map[string]string{"start_time": w.start.UTC().Format(time.RFC3339), "end_time": w.end.UTC().Format(time.RFC3339)}
}

// snapshot returns every sample in PromQL and every statistic and series in the REST API, by path.
func (w *workload) snapshot(t assert.TestingT, s *system) map[string]string {
	values, timeRange := map[string]string{}, w.timeRange()
	var samples any
	assert.Equal(t, http.StatusOK, s.get("/prometheus/api/v1/query_range?"+url.Values{
		"query": {`{__name__=~".+"}`}, "start": {timeRange["start_time"]}, "end": {timeRange["end_time"]}, "step": {"55"},
	}.Encode(), &samples))

	for _, name := range []string{"jobs_total", "tasks_total", "queue_depth", "triflow_log_records_total", "traces_service_graph_request_total"} {
		assert.True(t, slices.Contains(restcheck.Select(samples, "data.result.*.metric.__name__"), any(name)), "%s is missing", name)
	}

	for _, series := range restcheck.Select(samples, "data.result.*") {
		flattenJSON(values, fmt.Sprint(restcheck.Select(series, "metric")), series)
	}

	for _, path := range []string{"services", "services/api", "graph", "series"} {
		var response any
		assert.Equal(t, http.StatusOK, s.get("/api/v1/"+path+"?start_time="+timeRange["start_time"]+"&end_time="+timeRange["end_time"], &response), path)
		flattenJSON(values, path, response)
	}
	return values
}

func flattenJSON(values map[string]string, path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, field := range v {
			flattenJSON(values, path+"."+key, field)
		}
	case []any:
		for i, element := range v {
			flattenJSON(values, path+"."+strconv.Itoa(i), element)
		}
	default:
		values[path] = fmt.Sprint(v)
	}
}

// firstDifferences describes some of the values that differ by more than a rounding error.
func firstDifferences(want, got map[string]string) (differences []string) {
	all := maps.Clone(want)
	maps.Copy(all, got)

	for path := range all {
		if want[path] == got[path] {
			continue
		}

		a, errA := strconv.ParseFloat(want[path], 64)
		b, errB := strconv.ParseFloat(got[path], 64)
		if errA == nil && errB == nil && math.Abs(a-b) <= 1e-9*max(1, math.Abs(a)) {
			continue
		}
		if differences = append(differences, fmt.Sprintf("%s: want %q, got %q\n", path, want[path], got[path])); len(differences) == 20 {
			break
		}
	}
	return differences
}
