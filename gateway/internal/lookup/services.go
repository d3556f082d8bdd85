package lookup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
)

// StatsRetention is how long assembly retains service, operation and edge statistics.
const StatsRetention = time.Hour

// Services returns the sorted names of services seen in the last hour or in the newest traces.
func Services(ctx context.Context, client Assembly) ([]string, error) {
	known := make(map[string]bool)
	active, err := client.ListServices(ctx, &assemblyv1.ListServicesRequest{Window: durationpb.New(StatsRetention)})
	if err != nil {
		return nil, err
	}
	for _, s := range active.GetServices() {
		if s.GetKind() == assemblyv1.NodeKind_NODE_KIND_SERVICE {
			known[s.GetName()] = true
		}
	}
	newest, err := client.SearchTraces(ctx, &assemblyv1.SearchTracesRequest{PageSize: maxPage})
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
