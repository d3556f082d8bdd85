package pipeline_test

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

func TestTransformSetAndDelete(t *testing.T) {
	type pairs = []*commonv1.KeyValue
	x := pair("x", text("1"))
	first := map[protoreflect.Name]uint32{"Span": 1, "LogRecord": 1}
	for _, c := range []struct {
		stage              string
		resource, one, two pairs
		failed             int
		dropped            map[protoreflect.Name]uint32 // dropped attributes by message type
	}{
		{`set: {env: '"prod"'}`, cart(), pairs{x, pair("env", text("prod"))}, pairs{pair("env", text("prod"))}, 0, nil},
		{`set: {x: 'attributes["x"] + "2"'}`, cart(), pairs{pair("x", text("12"))}, nil, 1, nil},
		{`set: {b: 'attributes["x"]', x: '2', a: '[1, 2.0]'}, when: '"x" in attributes'`, cart(), pairs{
			pair("x", number(2)),
			pair("a", list(number(1), &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: 2}})),
			pair("b", text("1")),
		}, nil, 0, nil},
		{`delete: [x, y]`, cart(), nil, nil, 0, first},
		{`delete: [x], on: item, set: {s: 'resource["service.name"]'}`, cart(), pairs{pair("s", text("cart"))}, pairs{pair("s", text("cart"))}, 0, first},
		{`on: resource, set: {tenant: tenant}, delete: [service.name]`, pairs{pair("tenant", text("acme"))}, pairs{x}, nil, 0, map[protoreflect.Name]uint32{"Resource": 1}},
		{`on: resource, when: 'tenant == "x"', delete: [service.name]`, cart(), pairs{x}, nil, 0, nil},
		{`on: resource, when: 'resource["no"] == "x"', delete: [service.name]`, cart(), pairs{x}, nil, 1, nil},
	} {
		for _, s := range signals {
			set := load(t, stages(s, "{transform: {"+c.stage+"}}"))
			out := runValid(t, set, s, encode(t, message(s, cart(), item{"one", pairs{x}}, item{Name: "two"})))
			got := decode(t, s, part(out, pipeline.DefaultDestination).Payload)
			want := message(s, c.resource, item{"one", c.one}, item{"two", c.two})
			setDropped(want, c.dropped)
			require.True(t, proto.Equal(want, got), "%s of %s: %v", c.stage, s, got)
			require.Equal(t, c.failed, out.Failed, c.stage)
		}
	}
}

// setDropped sets dropped_attributes_count on the first message of each type.
func setDropped(m proto.Message, dropped map[protoreflect.Name]uint32) {
	left := maps.Clone(dropped)
	each(m.ProtoReflect(), func(m protoreflect.Message) {
		if n := left[m.Descriptor().Name()]; n > 0 {
			m.Set(m.Descriptor().Fields().ByName("dropped_attributes_count"), protoreflect.ValueOfUint32(n))
			delete(left, m.Descriptor().Name())
		}
	})
}

func TestResourceTransformIsCopyOnWrite(t *testing.T) {
	for _, s := range signals {
		set := load(t, stages(s, `{route: {when: '`+nameField(s)+` == "a"', to: [b]}}, {transform: {on: resource, delete: [service.name]}}`), "b")
		out := runValid(t, set, s, encode(t, message(s, cart(), item{Name: "a"}, item{Name: "c"})))
		require.Equal(t, encode(t, message(s, cart(), item{Name: "a"})), part(out, "b").Payload)
		require.NotContains(t, string(part(out, pipeline.DefaultDestination).Payload), "cart")
	}
}

func TestTransformPreservesUnmatchedBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.SampledFrom(signals).Draw(t, "signal")
		payload := encode(t, anyMessage(s).Draw(t, "request"))
		set := load(t, stages(s, `{transform: {rename: {never: new}, delete: [never], hash: {keys: [never], salt_env: SALT}, truncate: {bytes: 1000}}},
			{transform: {on: resource, delete: ["never*"], truncate: {bytes: 1000}}}, {transform: {on: scope, when: 'scope.name == "never"', set: {x: '1'}}}`))
		if len(itemsOf(t, s, payload)) > 0 {
			require.Equal(t, payload, part(run(t, set, s, payload), pipeline.DefaultDestination).Payload)
		}
	})
}

func TestTransformConfigErrors(t *testing.T) {
	_, err := pipeline.Load([]byte(stages(otlp.SignalLogs, `{transform: {on: links, delete: [""], set: {"": "1"}}},
		{transform: {}}, {transform: {on: resource, when: 'item.body == "x"', set: {a: '1 +', b: '2'}, delete: [b]}},
		{transform: {rename: {a: a, b: c, d: c}, keep: [""], hash: {salt_env: PATH}, truncate: {bytes: 0}, fields: {name: '"x"', severity: '"x"'}}},
		{transform: {on: resource, fields: {name: '"x"'}}}, {transform: {set: {a: 'attributes["x"].replaceAll(tenant, "")', b: 'tenant.extract("(")', c: 'tenant.replaceAll("x", tenant)'}}}`)), nil, lookup)
	for _, want := range []string{
		`pipelines[0].stages[0].transform.on: "links", want item, resource, scope`, `stages[0].transform.delete[0]: 0 bytes`,
		`stages[0].transform.set[""]: 0 bytes, want 1 to 256`, `stages[1].transform: no operation, want at least one of rename, delete`,
		`stages[2].transform.when: "item.body`, `stages[2].transform.set["a"]: "1 +": Syntax error`,
		`stages[2].transform.set["b"]: key cannot be both set and deleted`,
		`stages[3].transform.rename["a"]: "a" cannot be renamed to itself`, `stages[3].transform.rename["d"]: "c" is already the new name of "b"`,
		`stages[3].transform.keep[0]: 0 bytes`, `stages[3].transform.hash.keys: must not be empty`,
		`stages[3].transform.hash.salt_env: 0 bytes in environment variable "PATH", want 16 to 1024`, `stages[3].transform.truncate.bytes: 0, want 1 to 1048576`,
		`stages[3].transform.fields.name: field cannot be set; settable fields: body, event_name, observed_time, severity, severity_text, span_id, time, trace_id`,
		`stages[3].transform.fields.severity: "\"x\"": type string, want int`, `stages[4].transform.fields.name: field cannot be set; settable fields: none`,
		`stages[5].transform.set["a"]`, `pattern of replaceAll must be a constant`, `replacement of replaceAll must be a constant`, `stages[5].transform.set["b"]`, `missing closing )`,
	} {
		require.ErrorContains(t, err, want)
	}
	require.NotContains(t, err.Error(), salt)
}
