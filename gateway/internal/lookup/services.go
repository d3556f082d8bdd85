package lookup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
)

// Earliest returns a start time that selects all retained data.
func Earliest() *timestamppb.Timestamp { return new(timestamppb.Timestamp) }

// Including returns the end time for statistics that include the spans up to end, which may be nil.
func Including(end *timestamppb.Timestamp) *timestamppb.Timestamp {
	if end == nil {
		return nil
	}
	return timestamppb.New(end.AsTime().Add(eventtime.Step - 1).Truncate(eventtime.Step))
}

// Services returns the sorted names of the services with span metrics or among the newest traces in
// a time range. A nil bound is unlimited.
func Services(ctx context.Context, client Assembly, start, end *timestamppb.Timestamp) ([]string, error) {
	req := &assemblyv1.ListServicesRequest{StartTime: start, EndTime: Including(end)}
	if start == nil {
		req.StartTime = Earliest()
	}

	active, err := client.ListServices(ctx, req)
	if err != nil {
		return nil, err
	}

	known := make(map[string]bool)
	for _, s := range active.GetServices() {
		sendsSpans := s.GetKind() == assemblyv1.NodeKind_NODE_KIND_SERVICE && s.GetRed() != nil
		if sendsSpans && !s.GetLastSeenTime().AsTime().Before(start.AsTime()) {
			known[s.GetName()] = true
		}
	}

	newest, err := client.SearchTraces(ctx, &assemblyv1.SearchTracesRequest{PageSize: maxPage, StartTime: start, EndTime: end})
	if err != nil {
		return nil, err
	}

	for _, t := range newest.GetTraces() {
		for _, s := range t.GetServices() {
			known[s] = true
		}
	}
	return slices.Sorted(maps.Keys(known)), nil
}

// TraceID validates a hex trace ID and pads it to 32 digits.
func TraceID(field, text string) (string, error) {
	t, err := id.ParseTrace(strings.Repeat("0", max(0, 32-len(text))) + text)
	if err != nil {
		return "", rpc.InvalidArgument(field, fmt.Sprintf("%q, want up to 32 hex digits, not all zero", text))
	}
	return t.String(), nil
}
