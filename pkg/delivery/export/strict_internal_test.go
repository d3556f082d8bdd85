package export

import (
	"context"
	"strings"
	"sync"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// strictTransport rejects any request containing a span whose name starts with "bad".
type strictTransport struct {
	mu  sync.Mutex     // guards got
	got map[string]int // accepted spans by name
}

func (st *strictTransport) send(_ context.Context, p exportRequest, _ bool) outcome {
	data, err := rawCodec{}.Marshal(p)
	if err != nil {
		return classifyGRPCError(err)
	}
	var r collectorv1.ExportTraceServiceRequest
	if err := proto.Unmarshal(data.Materialize(), &r); err != nil {
		return classifyGRPCError(status.Error(codes.InvalidArgument, err.Error()))
	}

	names := make(map[string]int)
	for _, rs := range r.GetResourceSpans() {
		for _, ss := range rs.GetScopeSpans() {
			for _, s := range ss.GetSpans() {
				if strings.HasPrefix(s.GetName(), "bad") {
					return classifyGRPCError(status.Error(codes.InvalidArgument, s.GetName()))
				}
				names[s.GetName()]++
			}
		}
	}
	st.mu.Lock()
	defer st.mu.Unlock()

	for name, n := range names {
		st.got[name] += n
	}
	return outcome{result: resultAccepted}
}

func (st *strictTransport) close() error { return nil }
