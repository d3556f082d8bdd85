package telemetry

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// batchInterval is the time for which the Collector gathers exports into one request.
const batchInterval = 5 * time.Second

// Recording holds what has passed the Collector. A nil Recording has only nil senders.
type Recording struct {
	start   time.Time
	ids     *rand.Rand
	batches map[time.Duration]*batch
}

// batch has the same encoding as the export requests of the three signals.
type batch struct {
	traces  tracepb.TracesData
	logs    logspb.LogsData
	metrics metricspb.MetricsData
}

// NewRecording returns an empty recording of a run that begins at start. The seed determines the IDs.
func NewRecording(start time.Time, seed uint64) *Recording {
	return &Recording{start: start, ids: rand.New(rand.NewPCG(seed, 0)), batches: map[time.Duration]*batch{}}
}

// NewSender returns the sender of a process that started at some time, and whose clock is ahead by skew.
func (r *Recording) NewSender(resource Attributes, started, skew time.Duration) *Sender {
	if r == nil {
		return nil
	}
	return &Sender{recording: r, resource: &resourcepb.Resource{Attributes: resource.encode()}, started: started, skew: skew}
}

func (r *Recording) batchAt(arrival time.Duration) *batch {
	key := arrival.Truncate(batchInterval)
	if r.batches[key] == nil {
		r.batches[key] = new(batch)
	}
	return r.batches[key]
}

// Pipeline is what happens to one export on its way.
type Pipeline struct {
	Arrival time.Duration
	// IsLost discards the whole export.
	IsLost bool
	// Sampling is the share of the traces that are kept. It writes no tracestate.
	Sampling float64
	// These remove a signal, or the attributes with the address of a peer.
	NoMetrics, NoLogs, NoAddress bool
}

// Export sends the spans that have ended and the logs.
func (s *Sender) Export(p Pipeline) {
	if s == nil {
		return
	}

	spans, logs := s.spans, s.logs
	s.spans = nil
	s.logs = nil

	if p.IsLost {
		return
	}

	b := s.recording.batchAt(p.Arrival)

	if spans = p.process(spans); len(spans) > 0 {
		b.traces.ResourceSpans = append(b.traces.ResourceSpans, &tracepb.ResourceSpans{Resource: s.resource, ScopeSpans: []*tracepb.ScopeSpans{{Spans: spans}}})
	}

	if len(logs) > 0 && !p.NoLogs {
		b.logs.ResourceLogs = append(b.logs.ResourceLogs, &logspb.ResourceLogs{Resource: s.resource, ScopeLogs: []*logspb.ScopeLogs{{LogRecords: logs}}})
	}
}

func (p Pipeline) process(spans []*tracepb.Span) (kept []*tracepb.Span) {
	for _, span := range spans {
		if float64(binary.BigEndian.Uint64(span.GetTraceId()[8:])) > p.Sampling*math.MaxUint64 {
			continue
		}

		if p.NoAddress {
			span.Attributes = slices.DeleteFunc(span.Attributes, isAddress)
		}

		kept = append(kept, span)
	}
	return kept
}

func isAddress(a *commonpb.KeyValue) bool {
	return a.GetKey() == "server.address" || a.GetKey() == "net.peer.name"
}

// ExportMetrics sends the current values of all metrics.
func (s *Sender) ExportMetrics(now time.Duration, p Pipeline) {
	if s == nil || len(s.metrics) == 0 || p.IsLost || p.NoMetrics {
		return
	}

	scope := new(metricspb.ScopeMetrics)
	for _, m := range s.metrics {
		scope.Metrics = append(scope.Metrics, m.encode(s.unixNano(s.started), s.unixNano(now)))
	}

	b := s.recording.batchAt(p.Arrival)
	b.metrics.ResourceMetrics = append(b.metrics.ResourceMetrics, &metricspb.ResourceMetrics{Resource: s.resource, ScopeMetrics: []*metricspb.ScopeMetrics{scope}})
}

// Encode returns the requests that arrive before a time, in that order. The format is that of the Collector's file
// exporter: each is a protobuf message after its length in 4 big-endian bytes.
func (r *Recording) Encode(until time.Duration) (file []byte, err error) {
	for _, arrival := range slices.Sorted(maps.Keys(r.batches)) {
		if arrival >= until {
			break
		}

		b := r.batches[arrival]

		for _, request := range []proto.Message{&b.traces, &b.logs, &b.metrics} {
			body, err := proto.MarshalOptions{Deterministic: true}.Marshal(request)
			if err != nil {
				return nil, fmt.Errorf("encode telemetry: %w", err)
			}

			if len(body) > 0 {
				file = append(binary.BigEndian.AppendUint32(file, uint32(len(body))), body...)
			}
		}
	}
	return file, nil
}
