package control

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// chain builds a trace from repeated steps, with each span the parent of the next.
func chain(repeats int, steps func(n int) []span) *fakeTrace {
	var all []span
	for n := range repeats {
		for _, s := range steps(n) {
			s.parent = len(all)
			all = append(all, s)
		}
	}
	return trace(all...)
}

// call returns a client span and its server span.
func call(from, to, name, argument string) []span {
	return []span{{service: from, name: "call", kind: tree.Client}, {service: to, name: name, kind: tree.Server, argument: argument}}
}

// Each fault is paired with similar traces that are healthy.
func TestAnalyzeFaultsAndLookalikes(t *testing.T) {
	pingPong := func(argument func(int) string) func(int) []span {
		return func(n int) []span {
			return append(call("cart", "price", "GET /price", argument(n)), call("price", "cart", "GET /cart", argument(n))...)
		}
	}
	same := func(int) string { return "/7" }
	other := func(n int) string { return fmt.Sprint("/", n) }
	for name, c := range map[string]struct {
		trace *fakeTrace
		want  []Cause
	}{
		"request loop between two services": {chain(20, pingPong(same)), []Cause{RequestLoop}},
		"recursion over a structure":        {chain(20, pingPong(other)), nil},
		"a callback, through a proxy on both sides": {chain(2, func(int) []span {
			return append(call("cart", "proxy", "cart", "/7"), append(call("proxy", "proxy", "cart", "/7"), call("proxy", "cart", "GET /cart", "/7")...)...)
		}), nil},
		"shallow chain without arguments": {chain(10, pingPong(func(int) string { return "" })), nil},
		"deep chain without arguments":    {chain(40, pingPong(func(int) string { return "" })), []Cause{RequestLoop}},
		"sequential polling": {func() *fakeTrace {
			all := []span{{service: "cart", name: "poll", kind: tree.Internal}}
			for range 50 {
				all = append(all, span{parent: 1, service: "price", name: "GET /price", kind: tree.Server, argument: "/7"})
			}
			return trace(all...)
		}(), nil},
		"message loop": {chain(40, func(int) []span {
			return []span{{service: "mail", name: "process jobs", kind: tree.Consumer}, {service: "mail", name: "send jobs", kind: tree.Producer}}
		}), []Cause{MessageLoop}},
		"multi-step workflow on one queue": {chain(10, func(int) []span {
			return []span{{service: "mail", name: "process jobs", kind: tree.Consumer}, {service: "mail", name: "send jobs", kind: tree.Producer}}
		}), nil},
		"unbounded recursion": {chain(200, func(int) []span {
			return []span{{service: "tax", name: "round", kind: tree.Internal, argument: "0.1"}}
		}), []Cause{Recursion}},
		"list traversal": {chain(200, func(n int) []span {
			return []span{{service: "tax", name: "round", kind: tree.Internal, argument: fmt.Sprint(n)}}
		}), nil},
		"tree traversal": {chain(60, func(int) []span {
			return []span{{service: "tax", name: "visit", kind: tree.Internal}}
		}), nil},
		"parent cycle": {trace(span{parent: 2, service: "a", name: "x"}, span{parent: 1, service: "a", name: "y"}), []Cause{ParentCycle}},
		"an exporter that traces itself": {
			trace(span{service: "cart", name: "POST", kind: tree.Client, url: "http://collector:4318/v1/traces", flags: sampledLocal}), []Cause{OwnExport},
		},
		"an exporter that traces itself over gRPC": {
			trace(span{service: "cart", name: "opentelemetry.proto.collector.trace.v1.TraceService/Export", kind: tree.Client}), []Cause{OwnExport},
		},
		"telemetry proxy": {
			trace(
				span{service: "edge", name: "POST /v1/traces", kind: tree.Server},
				span{parent: 1, service: "edge", name: "POST", kind: tree.Client, url: "http://collector:4318/v1/traces"},
			), nil,
		},
		"unrelated client call": {trace(span{service: "cron", name: "GET", kind: tree.Client, url: "http://cart/v1/traces/7"}), nil},

		"conflicting sampled flags": {
			trace(span{service: "a", name: "x", flags: sampledLocal}, span{parent: 1, service: "b", name: "y", flags: unsampledLocal}), []Cause{SampledFlags},
		},
		"a callee whose exporter sends no flags": {
			trace(span{service: "a", name: "x", flags: sampledLocal}, span{parent: 1, service: "b", name: "y"}), nil,
		},
		"sampled below threshold": {
			trace(span{service: "a", name: "x", flags: sampledLocal, state: "ot=th:c"}), []Cause{BelowThreshold},
		},
		"different thresholds": {
			trace(span{service: "a", name: "x", flags: sampledLocal, state: "ot=th:4"}, span{parent: 1, service: "b", name: "y", flags: sampledLocal, state: "ot=th:8"}), nil,
		},
		"unsampled below threshold": {
			trace(span{service: "a", name: "x", flags: unsampledLocal, state: "ot=th:c"}), nil,
		},
		"conflicting randomness": {
			trace(
				span{service: "a", name: "x", flags: sampledLocal, state: "ot=th:4;rv:80000000000001"},
				span{parent: 1, service: "b", name: "y", flags: sampledLocal, state: "vendor=1,ot=rv:90000000000001;th:4"},
			), []Cause{RandomnessDiffers},
		},
		"shared randomness": {
			trace(
				span{service: "a", name: "x", flags: sampledLocal, state: "ot=th:c;rv:f0000000000001"},
				span{parent: 1, service: "b", name: "y", flags: sampledLocal, state: "vendor=1,ot=rv:f0000000000001;th:c"},
			), nil,
		},
		"malformed tracestate": {
			trace(span{service: "a", name: "x", flags: sampledLocal, state: "ot=th:zz;rv:1,,=;th:f"}), nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, causes(c.trace))
		})
	}
}

func TestLoopDetailNamesIntermediary(t *testing.T) {
	m := chain(20, func(int) []span {
		return append(call("cart", "price", "GET /price", "/7"), call("price", "cart", "GET /cart", "/7")...)
	})
	f := new(Analyzer).Analyze(m).Faults[0]
	require.Equal(t, Location{Client: "cart", Service: "price", Operation: "GET /price"}, f.Location)
	require.Equal(t, "price GET /price received the same request 19 more times while handling it, via cart", f.Detail)
	require.Len(t, f.Spans, MaxSpans)
}

// healthy generates a fault-free trace with RPCs, messages, internal spans and consistent sampling.
func healthy(t *rapid.T) *fakeTrace {
	n := rapid.IntRange(1, 120).Draw(t, "spans")
	names := rapid.SampledFrom([]string{"a", "b", "c", "d"})
	sampled := rapid.SampledFrom([]uint32{0, sampledLocal, unsampledLocal}).Draw(t, "flags")
	all := []span{{service: names.Draw(t, "root"), name: "GET /", kind: tree.Server, flags: sampled, argument: "/"}}
	for len(all) < n {
		parent := rapid.IntRange(max(1, len(all)-3), len(all)).Draw(t, "parent")
		from, to := all[parent-1].service, names.Draw(t, "service")
		s := span{parent: parent, service: from, name: names.Draw(t, "name"), flags: sampled, argument: fmt.Sprint("/", len(all))}
		if sampled == sampledLocal {
			s.state = rapid.SampledFrom([]string{"", "ot=th:0", "ot=th:4", "ot=th:8", "x=y"}).Draw(t, "state")
		}

		switch rapid.IntRange(0, 2).Draw(t, "kind") {
		case 0:
			s.kind = tree.Internal
			all = append(all, s)
		case 1:
			child := s
			s.kind, child.kind, child.parent, child.service = tree.Client, tree.Server, len(all)+1, to
			all = append(all, s, child)
		case 2:
			child := s
			s.kind, child.kind, child.parent, child.service = tree.Producer, tree.Consumer, len(all)+1, to
			all = append(all, s, child)
		}
	}
	return trace(all...)
}

func TestHealthyTraceHasNoFaults(t *testing.T) {
	e := new(Analyzer)
	rapid.Check(t, func(t *rapid.T) {
		s := e.Analyze(healthy(t))
		require.Empty(t, s.Faults)
		require.Empty(t, s.Orphans)
	})
}

func TestRequestLoopThreshold(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := healthy(t)
		repeats := rapid.IntRange(1, 12).Draw(t, "repeats")
		spans, parent := m.spans, rapid.IntRange(1, len(m.spans)).Draw(t, "under")
		for range repeats + 1 {
			spans = append(spans, span{parent: parent, service: "x", name: "GET /x", kind: tree.Server, argument: "/x", flags: m.spans[0].flags})
			parent = len(spans)
		}
		require.Equal(t, repeats >= requestRepeats, len(causes(trace(spans...))) == 1)
	})
}

func TestHealthyTraceDoesNotAllocate(t *testing.T) {
	var spans []span
	for i := range 30 {
		spans = append(spans, span{parent: i, service: "a", name: "x", kind: tree.Kind(i%3 + 1), flags: sampledLocal, state: "ot=th:8", argument: fmt.Sprint(i)})
	}

	m, e := trace(spans...), new(Analyzer)
	e.Analyze(m)
	require.Zero(t, testing.AllocsPerRun(100, func() { e.Analyze(m) }))
}

func TestOneOrphanPerMissingParent(t *testing.T) {
	s := new(Analyzer).Analyze(trace(
		span{service: "a", name: "root"}, span{parent: 50, service: "b", name: "x", flags: flagRemoteKnown | flagRemote | flagSampled},
		span{parent: 50, service: "b", name: "y"}, span{parent: 60, service: "b", name: "z", flags: sampledLocal},
	))
	require.Empty(t, s.Faults)
	require.Len(t, s.Orphans, 2)
	require.Equal(t, Location{Service: "b", Operation: "x"}, s.Orphans[0].Location)
	require.Equal(t, Location{Client: "b", Service: "b", Operation: "z"}, s.Orphans[1].Location, "its parent was in the same process")
}

func BenchmarkAnalyze(b *testing.B) {
	var spans []span
	for i := range 8 {
		spans = append(spans, span{parent: i / 2, service: "a", name: "x", kind: tree.Kind(i%3 + 1), flags: sampledLocal})
	}

	m, e := trace(spans...), new(Analyzer)
	b.ReportAllocs()

	for b.Loop() {
		e.Analyze(m)
	}
}

func FuzzParseSampling(f *testing.F) {
	f.Add([]byte("a=b, ot=th:c;rv:6e6d1a75832a2f"))
	f.Add([]byte("ot=th:;rv:xyz,,;ot="))
	f.Fuzz(func(t *testing.T, state []byte) {
		s := parseSampling(state)
		if s.hasThreshold {
			again := parseSampling([]byte("ot=th:" + s.t.String()))
			require.Equal(t, s.t, again.t)
		}
		if s.hasRandomness {
			require.Equal(t, s.r, parseSampling([]byte("x=y,ot=rv:"+s.r.String())).r)
		}
	})
}
