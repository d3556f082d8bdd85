package cases

import (
	"bytes"
	"context"
	"encoding/binary"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// shortSpan is a compact span description with integer IDs.
type shortSpan struct {
	Trace, Span, Parent int
	Status              string
	Service, Name       string
	Duration            int `json:"duration_ms"`
	Attributes          map[string]string
}

// traceOf derives a trace ID with a pseudorandom lower half from a number.
func traceOf(number int) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(number)), uint64(number)*0x9e3779b97f4a7c15)
}

// send exports spans, retrying like an SDK until they are acknowledged.
func (cc *clusterCase) send(ctx context.Context, n *node, spans []shortSpan) error {
	request := &collectorpb.ExportTraceServiceRequest{}
	traces := map[int]bool{}
	for _, s := range spans {
		traces[s.Trace] = true
		status, known := tracepb.Status_StatusCode_value["STATUS_CODE_"+s.Status]
		if !known && s.Status != "" {
			return unknown("status " + s.Status)
		}

		now := time.Now()
		span := &tracepb.Span{
			TraceId: traceOf(s.Trace), SpanId: binary.BigEndian.AppendUint64(nil, uint64(s.Span)), Name: s.Name, Kind: tracepb.Span_SPAN_KIND_SERVER,
			StartTimeUnixNano: uint64(now.Add(-time.Duration(max(1, s.Duration)) * time.Millisecond).UnixNano()), EndTimeUnixNano: uint64(now.UnixNano()),
			Status: &tracepb.Status{Code: tracepb.Status_StatusCode(status)},
		}
		if s.Parent != 0 {
			span.ParentSpanId = binary.BigEndian.AppendUint64(nil, uint64(s.Parent))
		}

		for key, value := range s.Attributes {
			span.Attributes = append(span.Attributes, attribute(key, value))
		}
		if _, has := cc.padded[n][s.Trace]; !has && cc.config.paddingBytes() > 0 {
			if cc.padded[n] == nil {
				cc.padded[n] = map[int]struct{}{}
			}

			cc.padded[n][s.Trace] = struct{}{}
			span.Attributes = append(span.Attributes, attribute("padding", string(bytes.Repeat([]byte{'x'}, cc.config.paddingBytes()))))
		}

		service := attribute("service.name", "case")
		if s.Service != "" {
			service = attribute("service.name", s.Service)
		}

		request.ResourceSpans = append(request.ResourceSpans, &tracepb.ResourceSpans{
			Resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{service}}, ScopeSpans: []*tracepb.ScopeSpans{{Spans: []*tracepb.Span{span}}},
		})
		if cc.sent[s.Trace] == nil {
			cc.sent[s.Trace] = map[int]bool{}
		}

		cc.sent[s.Trace][s.Span] = true
	}

	err := eventually(ctx, time.Minute, func() error {
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()

		_, err := n.Export(limited, request)
		return err
	})
	if err != nil || cc.config.MaxTraces == 0 || len(traces) <= cc.config.MaxTraces {
		return err
	}
	// A case expects the oldest trace to be evicted before its next step, but that happens at the next flush.
	return eventually(ctx, time.Minute, func() error {
		return cc.decisions(ctx, spans[0].Trace, func(*samplingv1.Decision) error { return nil })
	})
}

func attribute(key, value string) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: value}}}
}
