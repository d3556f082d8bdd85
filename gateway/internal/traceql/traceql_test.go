package traceql

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/pkg/storage/filter"
)

func attributes(t *testing.T, text string) []*commonv1.KeyValue {
	r := new(resourcev1.Resource)
	require.NoError(t, protojson.Unmarshal([]byte(`{"attributes":[`+text+`]}`), r))
	return r.GetAttributes()
}

func span(t *testing.T) *lookup.Span {
	return &index(t, &assemblyv1.TraceSummary{Duration: durationpb.New(2 * time.Second), RootService: "web", RootOperation: "GET /"}, lookup.Span{
		Span: &tracev1.Span{
			TraceId: []byte("\x01\xab"), SpanId: []byte("\x02\xcd"), ParentSpanId: []byte("\x03\xef"),
			Name: "GET /cart", Kind: tracev1.Span_SPAN_KIND_SERVER, Status: &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "no room"},
			StartTimeUnixNano: 1000, EndTimeUnixNano: 1000 + 1.5e9,
			Events: []*tracev1.Span_Event{
				{Name: "start", TimeUnixNano: 1500, Attributes: attributes(t, `{"key":"try","value":{"intValue":"1"}}`)},
				{Name: "exception", TimeUnixNano: 3000, Attributes: attributes(t, `{"key":"exception.type","value":{"stringValue":"Timeout"}},{"key":"try","value":{"intValue":"2"}}`)},
			},
			Links: []*tracev1.Span_Link{{TraceId: []byte("\x04"), SpanId: []byte("\x05"), Attributes: attributes(t, `{"key":"why","value":{"stringValue":"batch"}}`)}},
			Attributes: attributes(t, `{"key":"code","value":{"intValue":"500"}},{"key":"ratio","value":{"doubleValue":0.5}},{"key":"beta","value":{"boolValue":true}},
				{"key":"both","value":{"stringValue":"span"}},{"key":"a b","value":{"stringValue":"x"}},{"key":"list","value":{"arrayValue":{"values":[{"stringValue":"y"},{"intValue":"7"}]}}}`),
		},
		Resource: &resourcev1.Resource{Attributes: attributes(t, `{"key":"service.name","value":{"stringValue":"cart"}},{"key":"both","value":{"stringValue":"resource"}}`)},
		Note:     new(assemblyv1.SpanNote),
		Scope:    &commonv1.InstrumentationScope{Name: "http", Version: "1.2", Attributes: attributes(t, `{"key":"lang","value":{"stringValue":"go"}}`)},
	})[0]
}

// index prepares spans for evaluation.
func index(t *testing.T, summary *assemblyv1.TraceSummary, spans ...lookup.Span) []lookup.Span {
	trace := &assemblyv1.GetTraceResponse{Summary: summary}
	for _, s := range spans {
		scopes := []*tracev1.ScopeSpans{{Scope: s.Scope, Spans: []*tracev1.Span{s.Span}}}
		trace.ResourceSpans = append(trace.ResourceSpans, &tracev1.ResourceSpans{Resource: s.Resource, ScopeSpans: scopes})
		trace.SpanNotes = append(trace.SpanNotes, s.Note)
	}

	all, err := lookup.Index(trace)
	require.NoError(t, err)
	return all
}

func TestComparisons(t *testing.T) {
	s := span(t)
	for text, want := range map[string]bool{
		`{}`:                             true,
		`{ } `:                           true,
		`{resource.service.name="cart"}`: true,
		`{ .service.name = "cart" && name = "GET /cart" }`:               true,
		`{span.service.name="cart"}`:                                     false,
		`{span.service.name!="x"}`:                                       false, // missing attribute
		`{span.service.name=nil}`:                                        true,
		`{span.code!=nil}`:                                               true,
		`{.both="span"}`:                                                 true, // span scope takes precedence
		`{resource.both="resource"}`:                                     true,
		`{span.code=500}`:                                                true,
		`{span.code="500"}`:                                              false,
		`{span.code=500.0 && span.code>=499.5}`:                          true,
		`{span.code!=500 || span.ratio<1}`:                               true,
		`{span.ratio>0 && span.ratio<=0.5}`:                              true,
		`{span.beta=true && span.beta!=false}`:                           true,
		`{span."a b"="x"}`:                                               true,
		"{name=`GET /cart`}":                                             true,
		`{name=~"GET.*"}`:                                                true,
		`{name=~"GET"}`:                                                  false, // anchored
		`{name!~"GET" && name=~"x|GET /cart"}`:                           true,
		`{span.code=~"500"}`:                                             false,
		`{status=error && kind=server}`:                                  true,
		`{status!=error || kind=client}`:                                 false,
		`{span:status=error && statusMessage="no room"}`:                 true,
		`{duration>1s && duration<=1.5s}`:                                true,
		`{duration=1500ms && traceDuration>1500ms && trace:duration<3s}`: true,
		`{rootServiceName="web" && rootName="GET /"}`:                    true,
		`{span:id="02cd" && span:parentID="03ef" && trace:id="01ab"}`:    true,
		`{span:id="03ef" || trace:id!="01ab"}`:                           false,
		`{instrumentation:name="http"}`:                                  true,
		`{instrumentation:version=~"2.*"}`:                               false,
		`{status=ok && (name="x" || duration>1s)}`:                       false,
		`{(status=ok && name="x") || duration>1s}`:                       true,
		`{status=ok && name="x" || duration>1s}`:                         true,
		`{duration>1s || status=ok && name="x"}`:                         false, // && and || have equal precedence
		`{event.exception.type="Timeout" && event.name="exception"}`:     true,
		`{event:name="start" && event:name="exception"}`:                 true, // different events may match
		`{event.name="retry" || event.exception.type!="Timeout"}`:        false,
		`{event.try>1 && event.try<2 && .exception.type=~"Time.*"}`:      true,
		`{event.none=nil && event.try!=nil}`:                             true,
		`{event:timeSinceStart=2us && event:timeSinceStart<1us}`:         true,
		`{link.why="batch" && link:traceID="04" && link:spanID="05"}`:    true,
		`{link.why!="batch"}`:                                            false,
		`{instrumentation.lang="go"}`:                                    true,
		`{span.list="x"}`:                                                false,
		`{span.list="y" && span.list>6}`:                                 true,
		`{!(span.none="x") && !(span.code=1)}`:                           true,
		`{span.list!=nil}`:                                               true,
		`{status=error} | select(span.code, name)`:                       true,
		`{status=error} with (most_recent=true)`:                         true,
	} {
		q, err := Parse(text)
		require.NoError(t, err, text)
		require.Equal(t, want, len(q.Find([]lookup.Span{*s})) > 0, text)
	}
}

func TestFilters(t *testing.T) {
	for text, want := range map[string][]string{
		`{}`:                                                nil,
		`{span.code>=500 || name!~"a"}`:                     {`span.code >= 500 || name !~ "a"`},
		`{.a=1} && {.b=2}`:                                  {`.a = 1`, `.b = 2`},
		`{.a=1} >> {status=error} | count() > 2`:            {`.a = 1`, `status = error`},
		`{.a=1} !>> {.b=2} | by(name) | {.c=3}`:             {`.b = 2`, `.c = 3`},
		`{.a=1} || {.b=2}`:                                  {`.a = 1 || .b = 2`},
		`{.a=1} > {.b=2} || {.c=3 && .d=4}`:                 {`.a = 1 || (.c = 3 && .d = 4)`, `.b = 2 || (.c = 3 && .d = 4)`},
		`{.a=1} || {}`:                                      nil,
		`({.a=1} | select(name)) > {} | {traceDuration<2s}`: {`.a = 1`, `traceDuration < 2s`},
	} {
		q, err := Parse(text)
		require.NoError(t, err, text)
		var got []string
		for _, e := range q.Filters() {
			got = append(got, e.String())
		}
		require.Equal(t, want, got, text)
	}

	many := "(" + strings.Repeat("{.a=1} && ", 30) + "{})"
	q, err := Parse(many + " || " + many)
	require.NoError(t, err)
	require.Len(t, q.Filters(), filter.MaxPerSearch)
}

func TestReferencedAttributes(t *testing.T) {
	q, err := Parse(`{status=error && name="GET /cart" && .both!="x" && span.code>1 && event.name!="x"} | select(resource.service.name, span.none, span.ratio)`)
	require.NoError(t, err)
	got, err := protojson.Marshal(&resourcev1.Resource{Attributes: q.Attributes(span(t))})
	require.NoError(t, err)
	require.JSONEq(t, `{"attributes":[{"key":"status","value":{"stringValue":"error"}},{"key":"both","value":{"stringValue":"span"}},
		{"key":"code","value":{"intValue":"500"}},{"key":"event:name","value":{"arrayValue":{"values":[{"stringValue":"start"},{"stringValue":"exception"}]}}},
		{"key":"service.name","value":{"stringValue":"cart"}},{"key":"ratio","value":{"doubleValue":0.5}}]}`, string(got))
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		``:                              `character 1: "" is not supported; valid stages are { … }, by(field)`,
		`cart`:                          `character 1: "cart" is not supported`,
		`{name="é" && }`:                `character 14: "" is not supported; fields are`,
		`{name="a"`:                     "character 10: want &&, || or }",
		`{name="a}`:                     "character 7: unterminated string",
		`{name}`:                        "character 6: want one of =",
		`{name=a}`:                      `character 7: "a", want a quoted string`,
		`{name=5}`:                      "character 7: 5 is not a valid value for name",
		`{event:name=5}`:                "character 13: 5 is not a valid value for event:name",
		`{status="error"}`:              `"error" is not a valid value for status`,
		`{status=server}`:               "server is not a valid value for status",
		`{span.x=error}`:                "error is not a valid value for span.x",
		`{duration>"1s"}`:               `"1s" is not a valid value for duration`,
		`{span.x>nil}`:                  "nil can only be compared with = or !=",
		`{name=~"("}`:                   "want a regular expression",
		`{parent.x="x"}`:                `character 2: "parent.x" is not supported`,
		`{(name="a"}`:                   "want &&, || or )",
		`{duration * 2 > 1s}`:           "character 11: want one of = != < <= > >= =~ !~ after duration",
		`{name="a"} && name="b"`:        "character 15: want { … }",
		`({name="a"} >> {name="b"}`:     "character 26: want an operator, | or )",
		`{name="a"} {name="b"}`:         "character 12: want an operator and { … }, or | and a stage",
		`{name="a"} | count() + 1 > 2`:  "character 22: want one of = != < <= > >= after count(…)",
		`{name="a"} | count > 2`:        "character 20: want (",
		`{name="a"} | count() > "2"`:    "character 24: want a number or a duration",
		`{name="a"} | count(name) > 2`:  "character 14: count has 1 arguments; valid stages are { … }",
		`{name="a"} | avg(name) > 2`:    "character 14: name is not numeric",
		`{name="a"} | avg(size) > 2`:    `character 18: "size" is not supported`,
		`{name="a"} | select(name`:      "want , or )",
		`{} | by(span:id) | {} >> {}`:   "character 26: want coalesce() between by(…) and >>",
		`{name="a"} | by()`:             "character 14: by has 0 arguments",
		`{name="a"} | rate()`:           `character 14: "rate" is not supported; valid stages are { … }`,
		`{name="a"} | rate() by (name)`: `character 14: "rate" is not supported`,
		"{" + strings.Repeat("(", filter.MaxLength-1): "nested more than 32 deep",
		strings.Repeat("(", filter.MaxLength):         `"" is not supported`,
		strings.Repeat("{", 1+filter.MaxLength):       "16385 bytes, want at most 16384",
	} {
		_, err := Parse(text)
		require.ErrorContains(t, err, want, text)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{ resource.service.name = "cart" && (status = error || span."a b" >= 5.5) && duration > 1s } | select(.x)`)
	f.Add("{`x`!=nil}with(most_recent=true)")
	f.Add(`({event.x="a"} &>> {link.y!=nil}) || {} !~ {} | by(.z) | avg(duration) >= 1.5s | coalesce() | count() < 3`)
	f.Fuzz(func(t *testing.T, text string) {
		q, err := Parse(text)
		if err != nil {
			return
		}

		s := span(t)
		q.Find([]lookup.Span{*s})
		q.Attributes(s)

		for _, e := range q.Filters() {
			require.NotEmpty(t, e.String())
		}
	})
}
