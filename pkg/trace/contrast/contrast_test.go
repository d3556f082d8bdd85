package contrast

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/recording"
)

// scenario describes a trace through a frontend, a cart service and its database.
type scenario struct {
	region, version, flag string
	queries               int
	slow                  uint64
	broken                bool
}

func text(key, value string) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: value}}}
}

// makeTrace builds a trace with a unique request.id attribute.
func makeTrace(t testing.TB, n int, s scenario) Trace {
	id := make([]byte, 16)
	id[0], id[1], id[2] = 1, byte(n>>8), byte(n)
	span := func(at, parent byte, name string, from, to uint64, attrs ...*commonv1.KeyValue) *tracev1.Span {
		result := &tracev1.Span{TraceId: id, SpanId: []byte{1, 0, 0, 0, 0, 0, 0, at}, Name: name, Kind: tracev1.Span_SPAN_KIND_SERVER, StartTimeUnixNano: 1e9 + from, EndTimeUnixNano: 1e9 + to, Attributes: attrs}
		if parent != 0 {
			result.ParentSpanId = []byte{1, 0, 0, 0, 0, 0, 0, parent}
		}
		return result
	}
	from := func(service string, spans []*tracev1.Span, attrs ...*commonv1.KeyValue) *tracev1.ResourceSpans {
		return &tracev1.ResourceSpans{
			Resource:   &resourcev1.Resource{Attributes: append(attrs, text("service.name", service))},
			ScopeSpans: []*tracev1.ScopeSpans{{Spans: spans}},
		}
	}
	cart := []*tracev1.Span{span(2, 1, "get", 10, 900, text("flag", s.flag))}

	for q := range max(s.queries, 1) {
		at := uint64(20 + q*10)
		cart = append(cart, span(byte(3+q), 2, "SELECT", at, at+5+s.slow))
	}
	if s.broken {
		cart[0].Status = &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "no cart"}
		cart[0].Events = []*tracev1.Span_Event{{Name: "exception", Attributes: []*commonv1.KeyValue{text("exception.type", "Timeout")}}}
	}

	b, err := proto.Marshal(&collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{
		from("front", []*tracev1.Span{span(1, 0, "GET", 0, 1000, text("request.id", fmt.Sprint(n)))}, text("region", s.region)),
		from("cart", cart, text("service.version", s.version)),
	}})
	require.NoError(t, err)
	var all recording.Recording
	require.NoError(t, all.Add(b))
	result := all.Traces()[0]
	return Trace{Tree: result.Tree, Weight: 1, Frame: result.Frame, Span: func(i int32) (*otlp.Traces, *otlp.Span) {
		s := &result.Spans[i]
		return s.Request, &s.Span
	}}
}

func pick(r *rand.Rand, probability float64, yes, no string) string {
	if r.Float64() < probability {
		return yes
	}
	return no
}

// healthyScenario returns a scenario with random attributes and no fault.
func healthyScenario(r *rand.Rand) scenario {
	return scenario{region: pick(r, 0.3, "eu", "us"), version: pick(r, 0.2, "2", "1"), flag: pick(r, 0.1, "on", "off")}
}

func TestInjectedCauseRanksFirst(t *testing.T) {
	r, c := seeded(1), New()
	for n := range 300 {
		s := healthyScenario(r)
		c.Add(Baseline, makeTrace(t, 2*n, s))
		if n < 60 {
			s.version = pick(r, 0.9, "2", "1") // most selected traces run the new version
			c.Add(Selected, makeTrace(t, 2*n+1, s))
		}
	}

	report := c.Report(0.05)
	require.NotEmpty(t, report.Findings)
	first := report.Findings[0]
	require.Equal(t, []Feature{{Kind: ResourceAttribute, Service: "cart", Name: "service.version", Value: "2", HasValue: true}}, first.Features)
	require.Greater(t, first.Difference.Low, 0.4)
	require.Less(t, first.Difference.P, 1e-6)
	require.Len(t, report.Findings, 1)
	require.Equal(t, "1", first.Complement[0].Value)
	require.Empty(t, report.Shifts)
	require.InDelta(t, 0, report.Duration.Difference.Value, 1e-9)
}

func TestCooccurringFeaturesAreOneFinding(t *testing.T) {
	r, c := seeded(2), New()
	for n := range 100 {
		s := healthyScenario(r)
		c.Add(Baseline, makeTrace(t, 2*n, s))
		s.broken = true
		c.Add(Selected, makeTrace(t, 2*n+1, s))
	}

	report := c.Report(0.05)
	require.Len(t, report.Findings, 1)
	require.Equal(t, []Feature{
		{Kind: Failure, Service: "cart", Name: "get", Value: "no cart", HasValue: true},
		{Kind: EventAttribute, Service: "cart", Name: "exception.type", Value: "Timeout", HasValue: true},
		{Kind: Event, Service: "cart", Name: "exception"},
	}, report.Findings[0].Features)
	require.Equal(t, []float64{1, 0}, []float64{report.Findings[0].Selected, report.Findings[0].Baseline})
}

func TestFrequenciesAreConditionalOnParent(t *testing.T) {
	r, c := seeded(5), New()
	for n := range 400 {
		set := Set(n % 2)
		c.begin(set, 1)
		if r.Float64() < []float64{0.9, 0.3}[set] {
			service, _ := c.record(none, Service, "pay")
			c.record(service, SpanAttribute, "pay", []byte("port"), []byte(pick(r, 0.5, "1", "2")))
			c.record(service, SpanAttribute, "pay", []byte("card"), []byte(pick(r, []float64{0.8, 0.2}[set], "old", "new")))
		}
	}

	report := c.Report(0.05)
	require.Len(t, report.Findings, 2)
	require.ElementsMatch(t, []string{"pay", "pay card=old"}, []string{report.Findings[0].Features[0].String(), report.Findings[1].Features[0].String()})
	card := report.Findings[slices.IndexFunc(report.Findings, func(f Finding) bool { return f.Features[0].Kind != Service })]
	require.Equal(t, "pay card=new", card.Complement[0].String())
	require.InDeltaSlice(t, []float64{0.8, 0.2}, []float64{card.Selected, card.Baseline}, 0.1)
}

func TestDeepestFailureComesFirst(t *testing.T) {
	c := New()
	for n := range 40 {
		c.begin(Set(n%2), 1)

		for depth, service := range []string{"front", "bank", "checkout"} {
			c.trace.depth = []int{1, 3, 2}[depth]
			at, _ := c.record(none, Service, service)
			if n%2 == 0 {
				c.record(at, Failure, service, []byte("POST"))
			}
		}
	}

	report := c.Report(0.05)
	require.Len(t, report.Findings, 1)
	require.Equal(t, "[bank POST fails checkout POST fails front POST fails]", fmt.Sprint(report.Findings[0].Features))
}

func TestOneFindingPerAttribute(t *testing.T) {
	r, c := seeded(6), New()
	for n := range 1000 {
		set := Set(n % 2)
		c.begin(set, 1)
		c.record(none, SpanAttribute, "a", []byte("shard"), []byte(fmt.Sprint(10*int(set)+r.IntN(10))))
	}

	report := c.Report(0.05)
	require.Len(t, report.Findings, 1)
	require.Equal(t, 19, report.Findings[0].Others)
}

func TestDetectsSelfTimeAndCallShifts(t *testing.T) {
	r, c := seeded(3), New()
	for n := range 100 {
		s := healthyScenario(r)
		s.queries = 1 + r.IntN(3)
		c.Add(Baseline, makeTrace(t, 2*n, s))
		s.queries, s.slow = 10+r.IntN(5), 4
		c.Add(Selected, makeTrace(t, 2*n+1, s))
	}

	report := c.Report(0.05)
	require.Empty(t, report.Findings)
	require.Len(t, report.Shifts, 3)

	names := func(s Shift) string { return fmt.Sprint(s.Frame, " ", s.Calls, " ", s.Selected > s.Baseline) }
	require.ElementsMatch(t, []string{"cart SELECT false true", "cart get false false"}, []string{names(report.Shifts[0]), names(report.Shifts[1])})
	calls := report.Shifts[2]
	require.Equal(t, "cart SELECT true true", names(calls))
	require.InDelta(t, 12, calls.Selected, 1)
	require.InDelta(t, 2, calls.Baseline, 0)
	require.InDelta(t, 1, calls.Difference.Value, 1e-9)
	require.Greater(t, calls.Difference.Low, 0.8)
}

func TestHighCardinalityAttributeIsPartial(t *testing.T) {
	c := New()
	for n := range maxValues + 10 {
		c.Add(Set(n%2), makeTrace(t, n, scenario{region: fmt.Sprint(n % 2)}))
	}

	report := c.Report(0.05)
	require.Equal(t, []Feature{{Kind: SpanAttribute, Service: "front", Name: "request.id"}}, report.Partial)
	require.Len(t, report.Findings, 1)
	require.Less(t, report.Compared, 10)
	require.False(t, report.Full)
}

func TestPathsStartAtRoot(t *testing.T) {
	c := New()
	c.Add(Selected, makeTrace(t, 1, scenario{}))
	var paths []string
	for i := range c.features {
		if f := c.feature(c.features[i].key); f.Kind == Path {
			paths = append(paths, f.String())
		}
	}
	require.Equal(t, []string{"front GET", "front GET > cart get", "front GET > cart get > cart SELECT"}, paths)
}

func TestFeatureString(t *testing.T) {
	for want, f := range map[string]Feature{
		"cart":                      {Kind: Service, Service: "cart"},
		"cart get":                  {Kind: Operation, Service: "cart", Name: "get"},
		"cart get fails":            {Kind: Failure, Service: "cart", Name: "get"},
		`cart get fails: "no cart"`: {Kind: Failure, Service: "cart", Name: "get", Value: "no cart", HasValue: true},
		"cart region=eu":            {Kind: ResourceAttribute, Service: "cart", Name: "region", Value: "eu", HasValue: true},
		"cart region=any":           {Kind: SpanAttribute, Service: "cart", Name: "region"},
		"cart event exception":      {Kind: Event, Service: "cart", Name: "exception"},
	} {
		require.Equal(t, want, f.String())
	}
}

func TestTooFewTracesYieldNoFindings(t *testing.T) {
	c := New()
	require.Zero(t, c.Report(0.05))
	c.Add(Selected, makeTrace(t, 1, scenario{}))
	require.Zero(t, c.Report(0.05))
	c.Add(Baseline, makeTrace(t, 2, scenario{region: "eu"}))
	report := c.Report(0.05)
	require.Zero(t, report.Compared, "one trace per set cannot be significant")
	require.Empty(t, report.Findings)
}

// draw adds a trace with random features. As with tail sampling, its weight depends on one of them.
func (c *Contrast) draw(r *rand.Rand, set Set, cause float64) {
	type drawn struct{ name, value string }
	var features []drawn
	weight := 10.
	if r.Float64() < 0.1 {
		features, weight = append(features, drawn{"kept", "always"}), 1
	}

	for k := range 40 {
		// Vary the cardinality.
		features = append(features, drawn{fmt.Sprint("key", k), fmt.Sprint(int(math.Pow(r.Float64(), 2) * float64(2+k)))})
	}
	if r.Float64() < cause {
		features = append(features, drawn{"cause", "yes"})
	}

	features = append(features, drawn{"follows", features[len(features)-1].value}, drawn{"id", fmt.Sprint(r.Uint64())})
	c.begin(set, weight)

	for _, f := range features {
		c.record(none, SpanAttribute, "a", []byte(f.name), []byte(f.value))
	}
}

func TestFalseDiscoveryRate(t *testing.T) {
	const rounds, rate = 60, 0.05
	for _, cause := range []float64{0, 0.5} {
		r, wrong, found := seeded(4), 0., 0
		for range rounds {
			c := New()
			for n := range 200 {
				c.draw(r, Baseline, 0)
				if n%4 == 0 {
					c.draw(r, Selected, cause)
				}
			}

			report := c.Report(rate)
			others := 0
			for _, f := range report.Findings {
				if slices.ContainsFunc(f.Features, func(f Feature) bool { return f.Name == "cause" || f.Name == "follows" }) {
					found++
				} else {
					others++
				}
			}

			wrong += float64(others) / float64(max(len(report.Findings), 1))
		}
		t.Logf("cause %v: false discovery rate %.4f, found %d", cause, wrong/rounds, found)
		require.LessOrEqual(t, wrong/rounds, rate)
		if cause > 0 {
			require.GreaterOrEqual(t, found, rounds)
		}
	}
}

func BenchmarkAdd(b *testing.B) {
	c, trace := New(), makeTrace(b, 1, scenario{queries: 50})
	for b.Loop() {
		c.Add(Selected, trace)
	}
}
