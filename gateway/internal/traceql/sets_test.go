package traceql

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/pkg/otlp"
)

// testTrace returns this tree plus the orphan f, with some spans listed before their parents:
//
//	a ─┬─ b ─┬─ c
//	   └─ e  └─ d
func testTrace(t *testing.T) []lookup.Span {
	var trace []lookup.Span
	for _, s := range []struct {
		name   string
		parent int
		kind   tracev1.Span_SpanKind
		took   time.Duration
		bytes  string
	}{
		{"c", 2, tracev1.Span_SPAN_KIND_SERVER, 20 * time.Millisecond, `{"intValue":"5"}`},
		{"d", 2, tracev1.Span_SPAN_KIND_CLIENT, 10 * time.Millisecond, `{"doubleValue":2.5}`},
		{"b", 4, tracev1.Span_SPAN_KIND_CLIENT, 50 * time.Millisecond, `{"stringValue":"many"}`},
		{"e", 4, tracev1.Span_SPAN_KIND_CLIENT, 30 * time.Millisecond, `{"arrayValue":{}}`},
		{"a", -1, tracev1.Span_SPAN_KIND_SERVER, 100 * time.Millisecond, ""},
		{"f", -1, tracev1.Span_SPAN_KIND_SERVER, 0, ""},
	} {
		note := new(assemblyv1.SpanNote)
		if s.parent >= 0 {
			parent := uint32(s.parent)
			note.Parent = &parent
		}

		span := &tracev1.Span{Name: s.name, Kind: s.kind, StartTimeUnixNano: 1, EndTimeUnixNano: 1 + uint64(s.took)}
		if s.bytes != "" {
			span.Attributes = attributes(t, `{"key":"bytes","value":`+s.bytes+`}`)
		}

		trace = append(trace, lookup.Span{Span: span, Note: note})
	}
	return index(t, nil, trace...)
}

// evaluate runs a query and formats the span names and attributes of each spanset.
func evaluate(t *testing.T, text string, trace []lookup.Span) string {
	q, err := Parse(text)
	require.NoError(t, err, text)
	var all []string
	for _, set := range q.Find(trace) {
		names := ""
		for _, i := range set.Spans {
			names += trace[i].GetName()
		}

		for _, a := range set.Attributes {
			value, err := proto.Marshal(a.GetValue())
			require.NoError(t, err)

			names += fmt.Sprintf(" %s=%s", a.GetKey(), otlp.ValueOf(value).Text())
		}

		all = append(all, names)
	}
	return strings.Join(all, "; ")
}

func TestStructuralOperators(t *testing.T) {
	trace := testTrace(t)
	for text, want := range map[string]string{
		`{name="a"} > {}`:                              "be",
		`{name="a"} >> {}`:                             "cdbe",
		`{name="c"} < {}`:                              "b",
		`{name="c"} << {}`:                             "ba",
		`{name="c"} ~ {}`:                              "d",
		`{} ~ {}`:                                      "cdbe", // roots have no siblings
		`{name="f"} >> {}`:                             "",
		`{name="a"} !> {}`:                             "cdaf",
		`{name="a"} !>> {}`:                            "af",
		`{name="c"} !< {}`:                             "cdeaf",
		`{name="c"} !<< {}`:                            "cdef",
		`{name="c"} !~ {}`:                             "cbeaf",
		`{name="none"} !> {name="b"}`:                  "b",
		`{name="a"} &> {name="e"}`:                     "ea",
		`{name=~"a|f"} &>> {name="c"}`:                 "ca",
		`{name="c"} &< {name=~"a|b"}`:                  "cb",
		`{name=~"c|f"} &<< {}`:                         "cba",
		`{name="c"} &~ {}`:                             "cd",
		`{name="a"} > {name="b"} > {}`:                 "cd", // left-associative
		`{name="a"} && {name="f"}`:                     "af",
		`{name="a"} && {name="none"}`:                  "",
		`{name="a"} || {name="none"}`:                  "a",
		`{name="a"} || {name="b"} && {name="none"}`:    "", // left-associative
		`{name="a"} || ({name="b"} && {name="none"})`:  "a",
		`{name="b"} && {name="a"} > {name="e"}`:        "be", // > has higher precedence
		`({name="a"} || {name="b"}) > {}`:              "cdbe",
		`({} | count() > 5) && {name="none"}`:          "",
		`({kind=client} | count() > 2) > {name=~"c"}`:  "c",
		`{} >> {} | {kind=server}`:                     "c",
		`{kind=server} | {name="a"} > {name="b"}`:      "", // the first stage removes b
		`{kind=server || name="b"} | {kind=server}>{}`: "b",
	} {
		require.Equal(t, want, evaluate(t, text, trace), text)
	}
}

func TestGroupingAndAggregates(t *testing.T) {
	trace := testTrace(t)
	for text, want := range map[string]string{
		`{} | count() > 5`:                                 "cdbeaf count()=6",
		`{} | count() > 6`:                                 "",
		`{} | count() <= 6.5 | select(name)`:               "cdbeaf count()=6",
		`{} | by(kind)`:                                    "caf by(kind)=server; dbe by(kind)=client",
		`{} | by(kind) | avg(duration) < 35ms`:             "dbe by(kind)=client avg(duration)=30ms",
		`{} | by(kind) | max(duration) = 100ms`:            "caf by(kind)=server max(duration)=100ms",
		`{} | by(kind) | min(duration) != 0 | count() = 3`: "dbe by(kind)=client min(duration)=10ms count()=3",
		`{} | by(kind) | by(span.none) | count() > 2`:      "caf by(kind)=server count()=3; dbe by(kind)=client count()=3",
		`{} | by(kind) | {name!="f"} | coalesce()`:         "cdbea",
		`{} | sum(span.bytes) >= 7.5`:                      "cdbeaf sum(span.bytes)=7.5", // non-numeric values are ignored
		`{kind=server} | avg(span.bytes) > 0`:              "caf avg(span.bytes)=5",
		`{name="a"} | sum(span.bytes) >= 0`:                "",
		`count() > 5`:                                      "cdbeaf count()=6",
		`by(name) | sum(duration) > 30ms`:                  "b by(name)=b sum(duration)=50ms; a by(name)=a sum(duration)=100ms",
	} {
		require.Equal(t, want, evaluate(t, text, trace), text)
	}
}

func TestDeepTrace(t *testing.T) {
	trace := make([]lookup.Span, 50_000)
	for i := range trace {
		trace[i] = lookup.Span{Span: new(tracev1.Span), Note: new(assemblyv1.SpanNote)}
		if up := uint32(i + 1); i < len(trace)-1 {
			trace[i].Note.Parent = &up
		}
	}

	for text, want := range map[string]int{`{} >> {}`: len(trace) - 1, `{} << {}`: len(trace) - 1, `{} &>> {}`: len(trace), `{} ~ {}`: 0} {
		q, err := Parse(text)
		require.NoError(t, err)

		spans := 0
		for _, set := range q.Find(trace) {
			spans += len(set.Spans)
		}
		require.Equal(t, want, spans, text)
	}
}
