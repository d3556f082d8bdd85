package schema

import (
	"testing"

	"github.com/stretchr/testify/require"
	collectorlogsv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	collectormetricsv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collectortracev1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// kinds maps descriptor kinds to schema kinds.
var kinds = map[protoreflect.Kind][]Kind{
	protoreflect.MessageKind:  {KindMessage},
	protoreflect.StringKind:   {KindString},
	protoreflect.BytesKind:    {KindBytes, KindID},
	protoreflect.BoolKind:     {KindBool},
	protoreflect.EnumKind:     {KindEnum},
	protoreflect.Int32Kind:    {KindInt32},
	protoreflect.Uint32Kind:   {KindUint32},
	protoreflect.Int64Kind:    {KindInt64},
	protoreflect.Uint64Kind:   {KindUint64},
	protoreflect.Sint32Kind:   {KindSint32},
	protoreflect.Fixed32Kind:  {KindFixed32},
	protoreflect.Fixed64Kind:  {KindFixed64},
	protoreflect.Sfixed64Kind: {KindSfixed64},
	protoreflect.DoubleKind:   {KindDouble},
}

func TestSchemaMatchesDescriptors(t *testing.T) {
	seen := map[MessageID]bool{}
	var compare func(id MessageID, d protoreflect.MessageDescriptor)
	compare = func(id MessageID, d protoreflect.MessageDescriptor) {
		if seen[id] {
			return
		}

		seen[id] = true
		known := 0
		for _, f := range Messages[id].Fields {
			if f.Kind != KindNone {
				known++
			}
		}
		require.Equal(t, d.Fields().Len(), known, "fields of %s", d.FullName())

		for i := range d.Fields().Len() {
			want := d.Fields().Get(i)
			got := Messages[id].Field(uint32(want.Number()))
			require.NotNil(t, got, want.FullName())
			require.Equal(t, string(want.Name()), got.Name)
			require.EqualValues(t, want.Number(), Messages[id].Lookup([]byte(want.JSONName())))
			require.Equal(t, want.IsList(), got.Repeated, want.FullName())
			require.Contains(t, kinds[want.Kind()], got.Kind, want.FullName())

			switch want.Kind() {
			case protoreflect.MessageKind:
				compare(got.Message, want.Message())
			case protoreflect.EnumKind:
				values := want.Enum().Values()
				require.Len(t, got.Enum, values.Len(), want.FullName())

				for n := range values.Len() {
					require.Equal(t, string(values.ByNumber(protoreflect.EnumNumber(n)).Name()), got.Enum[n])
				}
			}
		}
	}
	compare(TracesRequest, (*collectortracev1.ExportTraceServiceRequest)(nil).ProtoReflect().Descriptor())
	compare(LogsRequest, (*collectorlogsv1.ExportLogsServiceRequest)(nil).ProtoReflect().Descriptor())
	compare(MetricsRequest, (*collectormetricsv1.ExportMetricsServiceRequest)(nil).ProtoReflect().Descriptor())
	require.Len(t, seen, len(Messages)-1, "every message is in use")
}

func TestOnlyContainersHoldItems(t *testing.T) {
	for id := range Messages {
		for _, f := range Messages[id].Fields {
			if f.Kind == KindMessage && Messages[f.Message].Role != RolePart {
				require.Contains(t, []Role{RoleContainer, RoleSource}, Messages[id].Role, f.Name)
			}
		}
	}
}

func TestOneofsMatchDescriptors(t *testing.T) {
	var compare func(id MessageID, d protoreflect.MessageDescriptor)
	seen := map[MessageID]bool{}
	compare = func(id MessageID, d protoreflect.MessageDescriptor) {
		if seen[id] {
			return
		}

		seen[id] = true
		require.LessOrEqual(t, len(Messages[id].Fields), MaxFields)

		want := uint32(0)
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
				want |= 1 << f.Number()
			}
			if f.Kind() == protoreflect.MessageKind {
				compare(Messages[id].Fields[f.Number()].Message, f.Message())
			}
		}
		require.Equal(t, want, id.Oneof(), d.FullName())
	}
	compare(TracesRequest, (*collectortracev1.ExportTraceServiceRequest)(nil).ProtoReflect().Descriptor())
	compare(LogsRequest, (*collectorlogsv1.ExportLogsServiceRequest)(nil).ProtoReflect().Descriptor())
	compare(MetricsRequest, (*collectormetricsv1.ExportMetricsServiceRequest)(nil).ProtoReflect().Descriptor())
}
