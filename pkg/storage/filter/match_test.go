package filter

import (
	"bytes"
	"encoding/hex"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
)

// decodedItem is a span or a log record for the reference evaluator.
type decodedItem struct {
	resource *resourcev1.Resource
	scope    *commonv1.InstrumentationScope
	span     *tracev1.Span
	record   *logsv1.LogRecord
	service  string
	trace    Trace
}

func (d *decodedItem) holds(e Expr) bool {
	switch e := e.(type) {
	case And:
		return !slices.ContainsFunc(e, func(e Expr) bool { return !d.holds(e) })
	case Or:
		return slices.ContainsFunc(e, d.holds)
	case Not:
		return !d.holds(e.Expr)
	case Exists:
		return len(d.intrinsic(e.Field.Intrinsic))+len(d.attributes(e.Field.Scope, e.Field.Key)) > 0
	case Regexp:
		re := regexp.MustCompile("(?s)" + e.pattern)
		re.Longest()
		return slices.ContainsFunc(d.scalars(e.Field), func(v any) bool {
			s, ok := v.(string)
			return ok && slices.Equal(re.FindStringIndex(s), []int{0, len(s)}) != e.Negated
		})
	}

	c := e.(Comparison)
	if c.Value.Type == TypeText {
		return slices.ContainsFunc(withElements(d.attributes(c.Field.Scope, c.Field.Key)), func(v *commonv1.AnyValue) bool { return encode(v).Text() == c.Value.Str })
	}
	return slices.ContainsFunc(d.scalars(c.Field), func(v any) bool { return compareDecoded(v, c.Op, c.Value) })
}

// enum is a status or a kind.
type enum int64

func compareDecoded(got any, op Op, want Value) bool {
	isInt := want.Type == TypeInt || want.Type == TypeDuration
	switch got := got.(type) {
	case string:
		return want.Type == TypeString && relations(got, want.Str)[op]
	case bool:
		satisfiesEqual := op == Equal && got == want.Bool
		satisfiesNotEqual := op == NotEqual && got != want.Bool
		return want.Type == TypeBool && (satisfiesEqual || satisfiesNotEqual)
	case enum:
		return relations(int64(got), want.Int)[op]
	case int64:
		if isInt {
			return relations(got, want.Int)[op]
		}
		return want.Type == TypeDouble && relations(float64(got), want.Double)[op]
	case float64:
		if isInt {
			return relations(got, float64(want.Int))[op]
		}
		return want.Type == TypeDouble && relations(got, want.Double)[op]
	}
	return false
}

func relations[T string | int64 | float64](a, b T) map[Op]bool {
	return map[Op]bool{"=": a == b, "!=": a != b, "<": a < b, "<=": a <= b, ">": a > b, ">=": a >= b}
}

func encode(v *commonv1.AnyValue) otlp.Value {
	b, _ := proto.Marshal(v)
	return otlp.ValueOf(b)
}

func withElements(values []*commonv1.AnyValue) []*commonv1.AnyValue {
	for _, v := range values {
		values = append(values, v.GetArrayValue().GetValues()...)
	}
	return values
}

func (d *decodedItem) scalars(f Field) []any {
	all := d.intrinsic(f.Intrinsic)
	for _, v := range withElements(d.attributes(f.Scope, f.Key)) {
		switch v := v.GetValue().(type) {
		case *commonv1.AnyValue_StringValue:
			all = append(all, v.StringValue)
		case *commonv1.AnyValue_IntValue:
			all = append(all, v.IntValue)
		case *commonv1.AnyValue_DoubleValue:
			all = append(all, v.DoubleValue)
		case *commonv1.AnyValue_BoolValue:
			all = append(all, v.BoolValue)
		}
	}
	return all
}

func (d *decodedItem) attributes(scope Scope, key string) (all []*commonv1.AnyValue) {
	lists := map[Scope][][]*commonv1.KeyValue{
		"span": {d.span.GetAttributes()}, "log": {d.record.GetAttributes()},
		"resource": {d.resource.GetAttributes()}, "instrumentation": {d.scope.GetAttributes()},
	}
	for _, e := range d.span.GetEvents() {
		lists["event"] = append(lists["event"], e.GetAttributes())
	}

	for _, l := range d.span.GetLinks() {
		lists["link"] = append(lists["link"], l.GetAttributes())
	}

	order := []Scope{scope}
	if scope == "" && d.span != nil {
		order = []Scope{"span", "resource", "event"}
	} else if scope == "" {
		order = []Scope{"log", "resource", "instrumentation"}
	}

	for ; len(all) == 0 && len(order) > 0; order = order[1:] {
		for _, list := range lists[order[0]] {
			for i, a := range list {
				if !slices.ContainsFunc(list[:i], func(b *commonv1.KeyValue) bool { return b.GetKey() == a.GetKey() }) {
					all = append(all, valuesAt(key, a.GetKey(), a.GetValue())...)
				}
			}
		}
	}
	return all
}

// valuesAt returns the values in the attribute key=v that have the given path.
func valuesAt(path, key string, v *commonv1.AnyValue) (all []*commonv1.AnyValue) {
	if key == path {
		return []*commonv1.AnyValue{v}
	}

	for _, element := range v.GetArrayValue().GetValues() {
		all = append(all, valuesAt(path, key, element)...)
	}

	for _, entry := range v.GetKvlistValue().GetValues() {
		all = append(all, valuesAt(path, key+"."+entry.GetKey(), entry.GetValue())...)
	}
	return all
}

func (d *decodedItem) intrinsic(name Intrinsic) []any {
	s, r := d.span, d.record
	all := map[Intrinsic][]any{
		"trace:id": {hex.EncodeToString(s.GetTraceId()) + hex.EncodeToString(r.GetTraceId())},
		"span:id":  {hex.EncodeToString(s.GetSpanId()) + hex.EncodeToString(r.GetSpanId())},

		"instrumentation:name": {d.scope.GetName()}, "instrumentation:version": {d.scope.GetVersion()},
		"name": {s.GetName()}, "statusMessage": {s.GetStatus().GetMessage()}, "status": {enum(s.GetStatus().GetCode() % 3)}, "kind": {enum(s.GetKind() % 6)},
		"duration": {int64(0)}, "span:parentID": {hex.EncodeToString(s.GetParentSpanId())}, "span:traceState": {s.GetTraceState()}, "span:service": {d.service},
		"traceDuration": {int64(d.trace.Duration)}, "rootName": {d.trace.RootName}, "rootServiceName": {d.trace.RootService},
		"body": {encode(r.GetBody()).Text()}, "severityText": {r.GetSeverityText()}, "severityNumber": {int64(r.GetSeverityNumber())}, "eventName": {r.GetEventName()},
		"serviceName": {d.service},
	}
	start := int64(s.GetStartTimeUnixNano())
	if start > 0 {
		all["duration"][0] = max(0, int64(s.GetEndTimeUnixNano())-start)
	}

	for _, e := range s.GetEvents() {
		all["event:name"] = append(all["event:name"], e.GetName())
		all["event:timeSinceStart"] = append(all["event:timeSinceStart"], int64(e.GetTimeUnixNano())-start)
	}

	for _, l := range s.GetLinks() {
		all["link:traceID"] = append(all["link:traceID"], hex.EncodeToString(l.GetTraceId()))
		all["link:spanID"] = append(all["link:spanID"], hex.EncodeToString(l.GetSpanId()))
	}
	return all[name]
}

// indexed reports whether an index of the item would contain an attribute term.
func (d *decodedItem) indexed(term Term) (found bool) {
	for _, scope := range []Scope{"span", "log", "resource", "instrumentation", "event", "link"} {
		for _, v := range d.attributes(scope, term.Key) {
			IndexTexts([]byte(term.Key), encode(v), new([]byte), func(key, text []byte) {
				if string(key) == term.Key && string(text) == term.Text {
					found = true
				}
			})
		}
	}
	return found
}

// encodedSpan places the span after another resource and scope, so that their indexes matter.
func (d *decodedItem) encodedSpan(t require.TestingT) *Span {
	b, err := proto.Marshal(&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{
		{}, {Resource: d.resource, ScopeSpans: []*tracev1.ScopeSpans{{}, {}, {Scope: d.scope, Spans: []*tracev1.Span{d.span}}}},
	}})
	require.NoError(t, err)

	v := new(otlp.Traces)
	require.NoError(t, v.Scan(b, otlp.LevelFields))
	return &Span{Traces: v, Span: &v.Spans[0], Service: d.service, Trace: &d.trace}
}

func (d *decodedItem) encodedRecord(t require.TestingT) *Record {
	b, err := proto.Marshal(&logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{
		{}, {Resource: d.resource, ScopeLogs: []*logsv1.ScopeLogs{{}, {}, {Scope: d.scope, LogRecords: []*logsv1.LogRecord{d.record}}}},
	}})
	require.NoError(t, err)

	v := new(otlp.Logs)
	require.NoError(t, v.Scan(b, otlp.LevelFraming))
	return &Record{Logs: v, Record: &v.Records[0], Severity: int32(v.Records[0].Severity), Service: d.service}
}

// checkFilters compares match with the reference evaluator on random filters. It also checks that
// their text form is lossless and that neither index terms nor literals would hide a match.
func checkFilters(t *rapid.T, signal otlp.Signal, item *decodedItem, encoded []byte, match func(Expr) bool) {
	for range 50 {
		e := drawExpr(t, signal, 0)
		parsed, err := Parse(signal, e.String())
		require.NoError(t, err)
		require.Equal(t, e, parsed)
		want := item.holds(e)
		require.Equal(t, want, match(e), "%s", e)

		for _, set := range Statistics(nil).Substrings(e) {
			require.True(t, !want || containsAny(encoded, set), "%s: %q", e, set)
		}

		for _, term := range Terms(e) {
			if !want || term.Intrinsic != "" {
				continue
			}
			require.True(t, item.indexed(term), "%s: %v", e, term)
			forms := otlp.Literals(term.Text)
			require.True(t, forms == nil || containsAny(encoded, forms), "%s", e)
		}
	}
}

func containsAny(encoded []byte, literals [][]byte) bool {
	return slices.ContainsFunc(literals, func(l []byte) bool { return bytes.Contains(encoded, l) })
}

func TestSpanMatchesReference(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		item := drawItem(t, otlp.SignalTraces)
		span := item.encodedSpan(t)
		withoutTrace := *span
		withoutTrace.Trace = nil
		checkFilters(t, otlp.SignalTraces, item, span.Traces.Bytes, func(e Expr) bool {
			matches := span.Match(e)
			require.True(t, !matches || withoutTrace.Match(e), "%s must match while the trace is unknown", e)
			return matches
		})
	})
}

func TestRecordMatchesReference(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		item := drawItem(t, otlp.SignalLogs)
		record := item.encodedRecord(t)
		checkFilters(t, otlp.SignalLogs, item, record.Logs.Bytes, record.Match)
	})
}

func TestAttributeConditionsDoNotAllocate(t *testing.T) {
	attributes := []*commonv1.KeyValue{{Key: "code", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: 200}}}}
	item := decodedItem{span: &tracev1.Span{Name: "GET", Attributes: attributes, Events: []*tracev1.Span_Event{{Attributes: attributes}}}}
	span := item.encodedSpan(t)
	e, err := Parse(otlp.SignalTraces, `span.code >= 500 || event.code = 500 || .user = "a" || name != "GET"`)
	require.NoError(t, err)
	require.Zero(t, testing.AllocsPerRun(10, func() { span.Match(e) }))
}
