package storetest

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Received is the base of the times of entries.
var Received = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func text(s string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: s}}
}

// Entry describes a test record.
type Entry struct {
	Service, Body         string
	Delay                 time.Duration // receive time minus event time
	At                    time.Duration // since Received
	Severity              int32
	Trace                 id.Trace
	Span                  id.Span
	Template              byte
	Resource, Scope, User string // values of the region, library and user attributes
}

func attribute(key, value string) []*commonv1.KeyValue {
	return []*commonv1.KeyValue{{Key: key, Value: text(value)}}
}

// BatchOf returns a batch that contains only e.
func BatchOf(t require.TestingT, e Entry) logstore.Batch {
	r := &otlplogsv1.LogRecord{
		TimeUnixNano: uint64(Received.Add(e.At).UnixNano()), SeverityNumber: otlplogsv1.SeverityNumber(e.Severity), Body: text(e.Body),
		Attributes: attribute("user", e.User),
	}
	if !e.Trace.IsZero() {
		r.TraceId, r.SpanId = e.Trace[:], e.Span[:]
	}

	request, err := proto.Marshal(&collectorv1.ExportLogsServiceRequest{ResourceLogs: []*otlplogsv1.ResourceLogs{{
		Resource: &resourcev1.Resource{Attributes: append(attribute("service.name", e.Service), attribute("region", e.Resource)...)},
		ScopeLogs: []*otlplogsv1.ScopeLogs{{
			Scope: &commonv1.InstrumentationScope{Name: "scope", Attributes: attribute("library", e.Scope)}, LogRecords: []*otlplogsv1.LogRecord{r},
		}},
	}}})
	require.NoError(t, err)

	records := new(otlp.Logs)
	require.NoError(t, records.Scan(request, otlp.LevelAll))
	return logstore.Batch{Sender: rand.Text(), Received: Received.Add(e.At + e.Delay), Logs: records, Templates: []drain.ID{{e.Template}}}
}

// Commit stores each entry as a batch.
func Commit(t require.TestingT, s logstore.Store, entries ...Entry) {
	c := logstore.Commit{Time: Received}
	for _, e := range entries {
		b := BatchOf(t, e)
		c.Batches = append(c.Batches, b)
		if b.Received.After(c.Time) {
			c.Time = b.Received
		}
	}
	require.NoError(t, s.Commit(context.Background(), &c))
}

// TenEntries returns records one second apart whose bodies start with their index.
func TenEntries() (all []Entry) {
	for n := range 10 {
		e := Entry{
			Service: "cart", Body: fmt.Sprintf("%d Line", n), At: time.Duration(n) * time.Second, Severity: int32(n), Template: byte(n % 2),
			Resource: "north", Scope: "a", User: fmt.Sprint("u", n%4),
		}
		if n%3 == 0 {
			e.Service, e.Trace, e.Span, e.Resource = "cartography", id.Trace{1}, id.Span{byte(n + 1)}, "south"
		}

		all = append(all, e)
	}
	return all
}

// numbers concatenates the first character of each body.
func numbers(logs []*logsv1.LogRecord) (out string) {
	for _, l := range logs {
		out += l.GetBody()[:1]
	}
	return out
}

// SearchAll returns the first character of each body, newest first.
func SearchAll(t require.TestingT, s logstore.Store) string {
	page, err := s.Search(context.Background(), logstore.Query{Limit: 1000, ScanLimit: 10_000})
	require.NoError(t, err)
	return numbers(page.Logs)
}
