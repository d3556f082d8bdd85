package tail

import (
	"context"
	"math"
	"sync"
	"time"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/otlp"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// A queue is full at MaxQueueSpans or MaxQueueBytes. Further spans are counted as dropped.
	MaxQueueSpans, MaxQueueBytes = 1000, 1 << 20
	// Limits on a summary.
	maxAttributes, maxTextBytes = 32, 256
)

// Subscription is the bounded queue of one live tail. It is safe for concurrent use.
type Subscription struct {
	hub   *Hub
	query tracestore.Query
	since int64 // Unix nanoseconds

	mu        sync.Mutex // guards the fields below
	spans     []*assemblyv1.SpanSummary
	sizeBytes int
	dropped   uint64
}

// Take empties the queue. It returns the spans in order of arrival and the number of spans dropped
// since the previous call, or ErrClosed.
func (s *Subscription) Take() (spans []*assemblyv1.SpanSummary, dropped uint64, err error) {
	if s.hub.closed.Load() {
		return nil, 0, ErrClosed
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	spans, dropped = s.spans, s.dropped
	s.spans = nil
	s.sizeBytes = 0
	s.dropped = 0
	return spans, dropped, nil
}

// Merge adds the result of Take on another replica.
func (s *Subscription) Merge(ctx context.Context, spans []*assemblyv1.SpanSummary, dropped uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.dropped += dropped
	for i, span := range spans {
		if s.isFull() {
			s.drop(ctx, len(spans)-i)
			return
		}
		s.enqueue(span)
	}
}

// addMatches queues the valid spans of a batch that match the query.
func (s *Subscription) addMatches(ctx context.Context, source *model.Source, spans []otlp.Span) {
	var matches []*otlp.Span
	for i := range spans {
		span := &spans[i]
		if span.Violation == 0 && s.query.MatchesSpan(&source.View, span, source.Resources[span.Resource].ServiceID) {
			matches = append(matches, span)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	for i, span := range matches {
		if s.isFull() {
			s.drop(ctx, len(matches)-i)
			return
		}
		s.enqueue(summarize(source, span))
	}
}

// isFull, enqueue and drop require s.mu.
func (s *Subscription) isFull() bool {
	return len(s.spans) >= MaxQueueSpans || s.sizeBytes >= MaxQueueBytes
}

func (s *Subscription) enqueue(span *assemblyv1.SpanSummary) {
	s.spans = append(s.spans, span)
	s.sizeBytes += proto.Size(span)
}

func (s *Subscription) drop(ctx context.Context, n int) {
	s.dropped += uint64(n)
	s.hub.dropped.Add(ctx, int64(n))
}

// summarize returns a summary that does not alias the payload of source.
func summarize(source *model.Source, span *otlp.Span) *assemblyv1.SpanSummary {
	view := &source.View
	attributes := make(map[string]string)
	for key, value := range view.SpanAttrs(span) {
		if len(attributes) == maxAttributes {
			break
		}

		// As in filters, the first occurrence of a key is used.
		name := copyText(key)
		if _, isRepeated := attributes[name]; !isRepeated {
			attributes[name] = copyText([]byte(value.Text()))
		}
	}

	return &assemblyv1.SpanSummary{
		TraceId:    span.Trace.String(),
		SpanId:     span.ID.String(),
		ServiceId:  source.Resources[span.Resource].ServiceID,
		Name:       copyText(view.BytesOf(span.Name)),
		Kind:       tracev1.Span_SpanKind(span.Kind),
		StartTime:  timestamppb.New(time.Unix(0, model.EventTime(span.Start, span.End, source.Received))),
		Duration:   durationpb.New(time.Duration(min(model.SpanDuration(span.Start, span.End), math.MaxInt64))),
		Status:     &tracev1.Status{Code: tracev1.Status_StatusCode(span.Status), Message: copyText(view.StatusMessageBytes(span))},
		Attributes: attributes,
	}
}

// copyText returns at most maxTextBytes of valid UTF-8.
func copyText(text []byte) string {
	return truncate.Valid(string(truncate.Prefix(text, maxTextBytes)), maxTextBytes)
}
