package offline

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/meter"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
	"github.com/triflow/triflow/services/diagnosis"
)

const (
	// maxEvidenceRange limits the evidence that is exported to find error messages, and failures in request metrics.
	maxEvidenceRange = time.Hour
	// defaultExportInterval is the interval at which an SDK exports its metrics.
	defaultExportInterval = time.Minute
	// allRequests is the operation of a metric that is not divided by route or method.
	allRequests = "all requests"
)

// metricOperation identifies the requests that one metric counts, over all instances.
type metricOperation struct{ service, operation, metric string }

type requestCounts struct{ failed, total float64 }

// readEvidence returns the evidence of a range, or of the end of a long range. It returns nil if there is
// none or too much.
func readEvidence(ctx context.Context, client diagnosisv1connect.EvidenceServiceClient, start, end time.Time) (*evidence.Snapshot, error) {
	if end.Sub(start) > maxEvidenceRange {
		start = end.Add(-maxEvidenceRange)
	}

	resp, err := client.ExportEvidence(ctx, connect.NewRequest(&diagnosisv1.ExportEvidenceRequest{
		StartTime: timestamppb.New(start),
		EndTime:   timestamppb.New(end),
	}))
	if code := connect.CodeOf(err); code == connect.CodeResourceExhausted || code == connect.CodeNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("export evidence: %w", err)
	}

	snapshot, err := diagnosis.ReadSnapshot(resp.Msg.GetBundle())
	if err != nil {
		return nil, fmt.Errorf("read evidence: %w", err)
	}
	return snapshot, nil
}

// countRequests sums the well-known request metrics of a snapshot.
func countRequests(snapshot *evidence.Snapshot) map[metricOperation]requestCounts {
	counts := map[metricOperation]requestCounts{}

	entities := map[string]bool{}
	for _, e := range snapshot.Entities {
		entities[e.ID] = true
	}

	for _, e := range meter.Entries(snapshot, entities) {
		stream := e.Stream
		if stream.Source != evidence.Metrics || stream.MetricMeaning().Guessed() || stream.Client && stream.Peer == "" {
			continue
		}

		key := metricOperation{service: e.Entity, operation: cmp.Or(e.Operation, allRequests), metric: e.Metric}
		if stream.Client {
			key.operation = "calls from " + cli.ServiceLabel(stream.Entity)
		}

		sum := counts[key]
		for i, requests := range e.Requests {
			// The first export of a cumulative stream includes the requests from before the recording.
			if i == 0 && e.Times[0].Sub(snapshot.Range.Start) <= defaultExportInterval {
				continue
			}

			sum.failed += e.Charges[0].Failed[i]
			sum.total += requests
		}

		counts[key] = sum
	}
	return counts
}

// failingOperations returns each operation that fails outright once, even if several metrics count it.
func failingOperations(counts map[metricOperation]requestCounts, include func(id string) bool) []Failure {
	var failures []Failure

	for key, sum := range counts {
		failsOutright := sum.failed >= 1 && sum.failed >= outrightRatio*sum.total
		if failsOutright && include(key.service) {
			failures = append(failures, Failure{
				ServiceID: key.service, Operation: key.operation,
				Failed: uint64(math.Round(sum.failed)), Requests: uint64(math.Round(sum.total)),
			})
		}
	}

	slices.SortFunc(failures, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(a.ServiceID, b.ServiceID), cmp.Compare(a.Operation, b.Operation), cmp.Compare(b.Requests, a.Requests))
	})
	return slices.CompactFunc(failures, func(a, b Failure) bool { return a.ServiceID == b.ServiceID && a.Operation == b.Operation })
}
