package logs

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/triflow/triflow/pkg/config/settings"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/logs/internal/evidenceapi"
)

// evidenceOf stores the records that fill adds, at times in milliseconds after received.
func evidenceOf(t *testing.T, fill func(add func(at int, resource map[string]any) plog.LogRecord)) evidencev1.LogEvidenceServiceServer {
	logs := plog.NewLogs()
	fill(func(at int, resource map[string]any) plog.LogRecord {
		r := logs.ResourceLogs().AppendEmpty()
		require.NoError(t, r.Resource().Attributes().FromRaw(resource))
		record := r.ScopeLogs().AppendEmpty().LogRecords().AppendEmpty()
		record.SetTimestamp(pcommon.NewTimestampFromTime(received.Add(time.Duration(at) * time.Millisecond)))
		return record
	})

	encoded, err := new(plog.ProtoMarshaler).MarshalLogs(logs)
	require.NoError(t, err)
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	push(t, s, "a", 1, encoded)
	return evidenceapi.New(s.records)
}

func millisAfterReceived(start, end int64) *evidencev1.Range {
	return &evidencev1.Range{Start: received.UnixMilli() + start, End: received.UnixMilli() + end}
}

func TestKubernetesEventsOfBothReceivers(t *testing.T) {
	type object = map[string]any
	pod := object{"kind": "Pod", "namespace": "shop", "name": "cart-0"}
	core := object{"involvedObject": pod, "type": "Warning", "reason": "Evicted", "message": "low memory", "eventTime": nil, "lastTimestamp": "2026-01-01T00:00:01Z"}
	v1 := object{"regarding": pod, "type": "Warning", "reason": "Evicted", "note": "low memory", "eventTime": "2026-01-01T00:00:01.000000Z"}
	server := evidenceOf(t, func(add func(int, object) plog.LogRecord) {
		for _, body := range []object{core, {"type": "ADDED", "object": v1}, {"type": "DELETED", "object": v1}} {
			r := add(3000, nil)
			r.Attributes().PutStr("k8s.resource.name", "events")
			require.NoError(t, r.Body().FromRaw(body))
		}

		r := add(1000, object{"k8s.object.kind": "Pod", "k8s.object.name": "cart-0"})
		require.NoError(t, r.Attributes().FromRaw(object{"k8s.event.reason": "Evicted", "k8s.namespace.name": "shop"}))
		r.SetSeverityNumber(plog.SeverityNumberWarn)
		r.Body().SetStr("low memory")
	})
	out, err := server.ListKubernetesEvents(t.Context(), &evidencev1.ListKubernetesEventsRequest{Range: millisAfterReceived(0, 5000)})
	require.NoError(t, err)

	want := &evidencev1.KubernetesEvent{Time: received.UnixMilli() + 1000, Kind: "Pod", Namespace: "shop", Name: "cart-0", Reason: "Evicted", Message: "low memory", Warning: true}
	require.Equal(t, slices.Repeat([]*evidencev1.KubernetesEvent{want}, 3), out.GetEvents())
}
