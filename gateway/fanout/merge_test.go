package fanout

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// parseMessages unmarshals JSON messages.
func parseMessages[M proto.Message](t *testing.T, texts ...string) (all []M) {
	t.Helper()

	for _, text := range texts {
		var kind M
		m := kind.ProtoReflect().New().Interface()
		require.NoError(t, protojson.Unmarshal([]byte(text), m))
		all = append(all, m.(M))
	}
	return all
}

func requireMerged[M proto.Message](t *testing.T, merge func([]M) M, want string, parts ...string) {
	t.Helper()
	wanted := parseMessages[M](t, want)[0]
	got := merge(parseMessages[M](t, parts...))
	require.True(t, proto.Equal(wanted, got), "want %v\ngot  %v", wanted, got)
}

// nonZero holds a non-zero value of each kind.
var nonZero = map[protoreflect.Kind]protoreflect.Value{
	protoreflect.BoolKind:   protoreflect.ValueOfBool(true),
	protoreflect.EnumKind:   protoreflect.ValueOfEnum(1),
	protoreflect.Int32Kind:  protoreflect.ValueOfInt32(1),
	protoreflect.Int64Kind:  protoreflect.ValueOfInt64(1),
	protoreflect.Uint32Kind: protoreflect.ValueOfUint32(1),
	protoreflect.Uint64Kind: protoreflect.ValueOfUint64(1),
	protoreflect.DoubleKind: protoreflect.ValueOfFloat64(1),
	protoreflect.StringKind: protoreflect.ValueOfString("a"),
	protoreflect.BytesKind:  protoreflect.ValueOfBytes([]byte("a")),
}

// fill recursively sets every field of m.
func fill(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.IsMap():
			m.Mutable(f).Map().Set(nonZero[f.MapKey().Kind()].MapKey(), nonZero[f.MapValue().Kind()])
		case f.IsList() && f.Message() != nil:
			fill(m.Mutable(f).List().AppendMutable().Message())
		case f.IsList():
			m.Mutable(f).List().Append(nonZero[f.Kind()])
		case f.Message() != nil:
			fill(m.Mutable(f).Message())
		default:
			m.Set(f, nonZero[f.Kind()])
		}
	}
}

// unsetFields recursively lists the unset fields of m.
func unsetFields(m protoreflect.Message) (all []protoreflect.Name) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case !m.Has(f):
			all = append(all, f.Name())
		case f.IsList() && f.Message() != nil:
			all = append(all, unsetFields(m.Get(f).List().Get(0).Message())...)
		case f.Message() != nil:
			all = append(all, unsetFields(m.Get(f).Message())...)
		}
	}
	return all
}

func requireAllFieldsSet[M proto.Message](t *testing.T, merge func([]M) M, except ...protoreflect.Name) {
	t.Helper()
	parts := parseMessages[M](t, "{}", "{}")
	for _, p := range parts {
		fill(p.ProtoReflect())
	}
	require.ElementsMatch(t, except, unsetFields(merge(parts).ProtoReflect()))
}

func TestMergePreservesAllFields(t *testing.T) {
	coverage := &ingestionv1.Coverage{Instances: 2, Unreachable: []string{"a"}}
	requireAllFieldsSet(t, func(p []*ingestionv1.GetLedgerResponse) *ingestionv1.GetLedgerResponse {
		return mergeLedgers(p, coverage)
	}, "outcomes")
	requireAllFieldsSet(t, func(p []*ingestionv1.ListQualityResponse) *ingestionv1.ListQualityResponse {
		return mergeServiceQuality(p, coverage)
	}, "next_page_token") // the gateway paginates the merged list
	requireAllFieldsSet(t, func(p []*ingestionv1.ListTenantsResponse) *ingestionv1.ListTenantsResponse {
		return mergeTenants(p, coverage)
	}, "next_page_token")
	requireAllFieldsSet(t, func(p []*ingestionv1.ListDestinationsResponse) *ingestionv1.ListDestinationsResponse {
		return mergeDestinations(p, coverage)
	})
	requireAllFieldsSet(t, func(p []*ingestionv1.GetDataFlowResponse) *ingestionv1.GetDataFlowResponse {
		return mergeDataFlows(p, coverage)
	})
	requireAllFieldsSet(t, func(p []*ingestionv1.FlowEdge) *ingestionv1.FlowEdge {
		for _, e := range p {
			e.ClusterWide = false
		}
		return mergeEdges(p)[0]
	}, "cluster_wide")
	requireAllFieldsSet(t, mergeSender)
	requireAllFieldsSet(t, mergeFault)
}

func TestMergeSender(t *testing.T) {
	requireMerged(t, mergeSender, `{
		"signal": 1, "tenant": "acme", "service": "cart", "address": "10.0.0.7", "firstTime": "2026-01-01T00:00:01Z", "lastTime": "2026-01-01T00:00:09Z",
		"batches": 6, "accepted": 390, "futureItems": 3, "rejected": [{"reason": "rate", "items": 8}, {"reason": "span_id", "items": 2}],
		"sample": {"time": "2026-01-01T00:00:08Z", "reason": "rate"},
		"lag": {"p50": "0.400s", "p99": "2s", "items": 100},
		"quality": {"accuracy": 0.75, "completeness": 0.5, "timelinessSeconds": 2}
	}`, `{
		"signal": 1, "tenant": "acme", "service": "cart", "address": "10.0.0.7", "firstTime": "2026-01-01T00:00:03Z", "lastTime": "2026-01-01T00:00:09Z",
		"batches": 1, "accepted": 98, "futureItems": 3, "rejected": [{"reason": "span_id", "items": 2}], "sample": {"time": "2026-01-01T00:00:04Z", "reason": "span_id"},
		"lag": {"p50": "0.100s", "p99": "5s", "items": 25}, "quality": {"accuracy": 0, "completeness": 0.5, "timelinessSeconds": 5}
	}`, `{
		"signal": 1, "tenant": "acme", "service": "cart", "address": "10.0.0.7", "firstTime": "2026-01-01T00:00:01Z", "lastTime": "2026-01-01T00:00:08Z",
		"batches": 5, "accepted": 292, "rejected": [{"reason": "rate", "items": 8}], "sample": {"time": "2026-01-01T00:00:08Z", "reason": "rate"},
		"lag": {"p50": "0.500s", "p99": "1s", "items": 75}, "quality": {"accuracy": 1, "timelinessSeconds": 1}
	}`)
}

func TestMergeFaultKeepsLatestText(t *testing.T) {
	requireMerged(t, mergeFault, `{"class": 2, "kind": "gap", "subject": "acme/cart", "signal": 1, "firstTime": "2026-01-01T00:00:01Z",
		"lastTime": "2026-01-01T00:00:05Z", "count": 7, "items": 30, "text": "later"}`,
		`{"class": 2, "kind": "gap", "subject": "acme/cart", "signal": 1, "firstTime": "2026-01-01T00:00:01Z", "lastTime": "2026-01-01T00:00:04Z", "count": 5, "items": 10, "text": "sooner"}`,
		`{"class": 2, "kind": "gap", "subject": "acme/cart", "signal": 1, "firstTime": "2026-01-01T00:00:02Z", "lastTime": "2026-01-01T00:00:05Z", "count": 2, "items": 20, "text": "later"}`)
}

func TestMergeEndpointKeepsWorstState(t *testing.T) {
	merge := func(parts []*ingestionv1.Destination) *ingestionv1.Destination {
		responses := make([]*ingestionv1.ListDestinationsResponse, len(parts))
		for i, p := range parts {
			responses[i] = &ingestionv1.ListDestinationsResponse{Destinations: []*ingestionv1.Destination{p}}
		}

		out := mergeDestinations(responses, nil).GetDestinations()
		require.Len(t, out, 1)
		return out[0]
	}
	requireMerged(t, merge, `{"name": "archive", "signal": 2, "done": 30, "backlogItems": 6, "dropped": 1, "endpoints": [
		{"address": "x:1", "healthy": false, "breaker": 2, "lastError": "refused", "changedTime": "2026-01-01T00:00:01Z", "inFlight": 3, "sent": 40, "failed": 9, "latency": "0.175s"},
		{"address": "y:1", "priority": 1, "healthy": true, "breaker": 3, "sent": 2}
	]}`, `{"name": "archive", "signal": 2, "done": 10, "backlogItems": 6, "endpoints": [
		{"address": "x:1", "healthy": false, "breaker": 2, "lastError": "refused", "changedTime": "2026-01-01T00:00:01Z", "sent": 10, "failed": 9, "latency": "0.400s"},
		{"address": "y:1", "priority": 1, "healthy": true, "breaker": 1, "sent": 1}
	]}`, `{"name": "archive", "signal": 2, "done": 20, "dropped": 1, "endpoints": [
		{"address": "x:1", "healthy": true, "breaker": 1, "changedTime": "2026-01-01T00:00:07Z", "inFlight": 3, "sent": 30, "latency": "0.100s"},
		{"address": "y:1", "priority": 1, "healthy": true, "breaker": 3, "sent": 1}
	]}`)
}

func TestClusterWideEdgesAreNotSummed(t *testing.T) {
	merge := func(parts []*ingestionv1.GetDataFlowResponse) *ingestionv1.GetDataFlowResponse {
		return mergeDataFlows(parts, nil)
	}
	requireMerged(t, merge, `{
		"nodes": [{"id": "sink/assembly", "role": 2}, {"id": "assembly/kept", "role": 3}, {"id": "producer/cart", "role": 1}],
		"edges": [{"from": "received", "to": "sink/assembly", "items": 30, "bytes": 300, "itemsPerSecond": 3, "bytesPerSecond": 30},
			{"from": "sink/assembly", "to": "assembly/kept", "items": 12, "itemsPerSecond": 1.5, "clusterWide": true}]
	}`, `{
		"nodes": [{"id": "sink/assembly", "role": 3}],
		"edges": [{"from": "received", "to": "sink/assembly", "items": 10, "bytes": 100, "itemsPerSecond": 1, "bytesPerSecond": 10}]
	}`, `{
		"nodes": [{"id": "sink/assembly", "role": 2}, {"id": "assembly/kept", "role": 3}, {"id": "producer/cart", "role": 1}],
		"edges": [{"from": "received", "to": "sink/assembly", "items": 20, "bytes": 200, "itemsPerSecond": 2, "bytesPerSecond": 20},
			{"from": "sink/assembly", "to": "assembly/kept", "items": 11, "itemsPerSecond": 1, "clusterWide": true}]
	}`, `{"edges": [{"from": "sink/assembly", "to": "assembly/kept", "items": 12, "itemsPerSecond": 1.5, "clusterWide": true}]}`)
}

func TestTenantsSortedByVolume(t *testing.T) {
	got := mergeTenants(parseMessages[*ingestionv1.ListTenantsResponse](t,
		`{"tenants": [{"name": "a", "recentBytes": 5, "itemsPerSecond": 7}, {"name": "b", "recentBytes": 4}], "globalLimits": true}`,
		`{"tenants": [{"name": "b", "recentBytes": 2}, {"name": "c", "accepted": 1}, {"name": "a", "itemsPerSecond": 7}]}`,
	), nil)
	want := parseMessages[*ingestionv1.ListTenantsResponse](t, `{"tenants": [
		{"name": "b", "recentBytes": 6}, {"name": "a", "recentBytes": 5, "itemsPerSecond": 7}, {"name": "c", "accepted": 1}]}`)[0]
	require.True(t, proto.Equal(want, got), "%v", got)
	all := parseMessages[*ingestionv1.ListTenantsResponse](t, `{"globalLimits": true}`, `{"globalLimits": true}`)
	require.True(t, mergeTenants(all, nil).GetGlobalLimits())
}

func TestMergeLagIgnoresEmptyParts(t *testing.T) {
	got := mergeLag(parseMessages[*ingestionv1.Sender](t, `{"lag": {"p50": "1.5s", "p99": "3s", "items": 1}}`, `{"lag": {}}`, `{}`), (*ingestionv1.Sender).GetLag)
	require.Equal(t, 1500*time.Millisecond, got.GetP50().AsDuration())
	require.Nil(t, mergeLag(parseMessages[*ingestionv1.Sender](t, `{"lag": {}}`, `{}`), (*ingestionv1.Sender).GetLag))
}
