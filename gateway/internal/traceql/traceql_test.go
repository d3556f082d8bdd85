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
)

func attributes(t *testing.T, text string) []*commonv1.KeyValue {
	r := new(resourcev1.Resource)
	require.NoError(t, protojson.Unmarshal([]byte(`{"attributes":[`+text+`]}`), r))
	return r.GetAttributes()
}

func span(t *testing.T) *lookup.Span {
	return &lookup.Span{
		Span: &tracev1.Span{
			TraceId: []byte("\x01\xab"), SpanId: []byte("\x02\xcd"), ParentSpanId: []byte("\x03\xef"),
			Name: "GET /cart", Kind: tracev1.Span_SPAN_KIND_SERVER, Status: &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "no room"},
			StartTimeUnixNano: 1000,
			Events: []*tracev1.Span_Event{
				{Name: "start", TimeUnixNano: 1500, Attributes: attributes(t, `{"key":"try","value":{"intValue":"1"}}`)},
				{Name: "exception", TimeUnixNano: 3000, Attributes: attributes(t, `{"key":"exception.type","value":{"stringValue":"Timeout"}},{"key":"try","value":{"intValue":"2"}}`)},
			},
			Links: []*tracev1.Span_Link{{TraceId: []byte("\x04"), SpanId: []byte("\x05"), Attributes: attributes(t, `{"key":"why","value":{"stringValue":"batch"}}`)}},
			Attributes: attributes(t, `{"key":"code","value":{"intValue":"500"}},{"key":"ratio","value":{"doubleValue":0.5}},{"key":"beta","value":{"boolValue":true}},
				{"key":"both","value":{"stringValue":"span"}},{"key":"a b","value":{"stringValue":"x"}},{"key":"list","value":{"arrayValue":{}}}`),
		},
		Resource: &resourcev1.Resource{Attributes: attributes(t, `{"key":"service.name","value":{"stringValue":"cart"}},{"key":"both","value":{"stringValue":"resource"}}`)},
		Scope:    &commonv1.InstrumentationScope{Name: "http", Version: "1.2", Attributes: attributes(t, `{"key":"lang","value":{"stringValue":"go"}}`)},
		Note:     &assemblyv1.SpanNote{Duration: durationpb.New(1500 * time.Millisecond)},
		Trace:    &assemblyv1.TraceSummary{Duration: durationpb.New(2 * time.Second), RootService: "web", RootOperation: "GET /"},
	}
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
		`{span.list!=nil}`:                                               true,
		`{status=error} | select(span.code, name)`:                       true,
		`{status=error} with (most_recent=true)`:                         true,
	} {
		q, err := Parse(text)
		require.NoError(t, err, text)
		require.Equal(t, want, len(q.Find([]lookup.Span{*s})) > 0, text)
	}
}

func TestPrefilter(t *testing.T) {
	for text, want := range map[string]string{
		`{resource.service.name="cart" && name="add" && status=error && duration>1s && duration>=500ms}`: `{"service":"cart","operation":"add","minDuration":"1s","status":"STATUS_FILTER_ERROR"}`,
		`{traceDuration<2s && span.code=500 && span.beta=true && .user="a=b"}`:                           `{"maxDuration":"2s","attribute":["code=500","beta=true","user=a=b"]}`,
		`{name="a" || name="b"}`: `{}`,
		`{(name="a" || name="b") && kind=server && status=ok && span.big=1000000 && span.f=1.5 && name!="c" && span.x=nil && span.name="" && rootName="r" && span:id="1"}`: `{}`,
		`{span.name="n" && span.status="s"}`: `{"attribute":["name=n","status=s"]}`,
		`{event.exception.type="T" && .a="b" && event.name="e" && event:timeSinceStart>1s && link.c="d" && instrumentation.e="f"}`: `{"attribute":["exception.type=T","a=b"]}`,
		`{name="a" && duration>1s} && {resource.service.name="cart" && span.b="c" && duration>2s}`:                                 `{"operation":"a","minDuration":"2s","attribute":["b=c"]}`,
		`{span.a="b"} >> {status=error} | count() > 2`:                                                                             `{"status":"STATUS_FILTER_ERROR","attribute":["a=b"]}`,
		`{span.a="b"} !>> {status=error} | by(name) | {span.c="d"}`:                                                                `{"status":"STATUS_FILTER_ERROR","attribute":["c=d"]}`,
		`{span.a="b"} || {status=error}`:                                                                                           `{}`,
		`({name="a"} | select(name)) > {} | {traceDuration<2s}`:                                                                    `{"operation":"a","maxDuration":"2s"}`,
	} {
		q, err := Parse(text)
		require.NoError(t, err, text)
		r := new(assemblyv1.SearchTracesRequest)
		q.Narrow(r)
		got, err := protojson.Marshal(r)
		require.NoError(t, err)
		require.JSONEq(t, want, string(got), text)
	}
}

func TestNarrowKeepsTighterBounds(t *testing.T) {
	r := &assemblyv1.SearchTracesRequest{MinDuration: durationpb.New(3 * time.Second), MaxDuration: durationpb.New(4 * time.Second)}
	q, err := Parse(`{traceDuration>2s && traceDuration<9s}`)
	require.NoError(t, err)
	q.Narrow(r)
	require.Equal(t, []time.Duration{3 * time.Second, 4 * time.Second}, []time.Duration{r.GetMinDuration().AsDuration(), r.GetMaxDuration().AsDuration()})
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
		``:                                     `character 1: "" is not supported; valid stages are { … }, by(field)`,
		`cart`:                                 `character 1: "cart" is not supported`,
		`{name="é" && }`:                       `character 14: "" is not supported; fields are`,
		`{name="a"`:                            "character 10: want &&, || or }",
		`{name="a}`:                            "character 7: unterminated string",
		`{name}`:                               "character 6: want one of =",
		`{name=a}`:                             `character 7: "a", want a quoted string`,
		`{name=5}`:                             "character 7: 5 is not a valid value for name",
		`{event:name=5}`:                       "character 13: 5 is not a valid value for event:name",
		`{status="error"}`:                     "error is not a valid value for status",
		`{status=server}`:                      "server is not a valid value for status",
		`{span.x=error}`:                       "error is not a valid value for span.x",
		`{duration>"1s"}`:                      "1s is not a valid value for duration",
		`{span.x>nil}`:                         "nil can only be compared with = or !=",
		`{name=~"("}`:                          "want a regular expression",
		`{parent.x="x"}`:                       `character 2: "parent.x" is not supported`,
		`{(name="a"}`:                          "want &&, || or )",
		`{duration * 2 > 1s}`:                  "character 11: want one of = != < <= > >= =~ !~ after duration",
		`{name="a"} && name="b"`:               "character 15: want { … }",
		`({name="a"} >> {name="b"}`:            "character 26: want an operator, | or )",
		`{name="a"} {name="b"}`:                "character 12: want an operator and { … }, or | and a stage",
		`{name="a"} | count() + 1 > 2`:         "character 22: want one of = != < <= > >= after count(…)",
		`{name="a"} | count > 2`:               "character 20: want (",
		`{name="a"} | count() > "2"`:           "character 24: want a number or a duration",
		`{name="a"} | count(name) > 2`:         "character 14: count has 1 arguments; valid stages are { … }",
		`{name="a"} | avg(name) > 2`:           "character 14: name is not numeric",
		`{name="a"} | avg(size) > 2`:           `character 18: "size" is not supported`,
		`{name="a"} | select(name`:             "want , or )",
		`{} | by(span:id) | {} >> {}`:          "character 25: want coalesce() between by(…) and >>",
		`{name="a"} | by()`:                    "character 14: by has 0 arguments",
		`{name="a"} | rate()`:                  `character 14: "rate" is not supported; valid stages are { … }`,
		`{name="a"} | rate() by (name)`:        `character 14: "rate" is not supported`,
		"{" + strings.Repeat("(", maxLength-1): `"" is not supported`,
		strings.Repeat("(", maxLength):         `"" is not supported`,
		strings.Repeat("{", 1+maxLength):       "16385 bytes, want at most 16384",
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
		s := lookup.Span{Span: new(tracev1.Span), Note: new(assemblyv1.SpanNote)}
		q.Find([]lookup.Span{s})
		q.Attributes(&s)
		q.Narrow(new(assemblyv1.SearchTracesRequest))
	})
}
