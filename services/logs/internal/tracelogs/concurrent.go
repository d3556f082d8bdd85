package tracelogs

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/logmining/correlate"
	"github.com/triflow/triflow/pkg/spanseries"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Requests beyond these limits count only through the mean concurrency.
const (
	maxSummaries  = 200
	maxOtherSpans = 5000
	lookback      = time.Minute
)

// addConcurrent adds the requests that overlap in.Trace. After an error, they are incomplete.
func (f Finder) addConcurrent(ctx context.Context, in *correlate.Input) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	return errors.Join(f.addMeanConcurrency(ctx, in), f.addStoredTraces(ctx, in))
}

// addMeanConcurrency divides the total request time before sampling by the elapsed time (Little's law).
func (f Finder) addMeanConcurrency(ctx context.Context, in *correlate.Input) error {
	start, end := extent(in.Trace.Spans)
	start, end = start.Truncate(eventtime.Step), end.Truncate(eventtime.Step).Add(eventtime.Step)
	var services []string
	for service := range byService(in.Trace.Spans) {
		services = append(services, regexp.QuoteMeta(service))
	}
	found, err := f.Metrics.ReadIncrements(ctx, &anomalyv1.ReadIncrementsRequest{
		Selectors: []string{fmt.Sprintf("%s{%s=~%q}", spanseries.InstanceRequests, spanseries.Service, strings.Join(services, "|"))},
		StartTime: timestamppb.New(start), EndTime: timestamppb.New(end),
	})
	if err != nil {
		return fmt.Errorf("read request durations: %w", err)
	}
	in.Concurrency = map[correlate.Entity]float64{}
	for _, s := range found.GetSeries() {
		e := correlate.Entity{Service: s.GetLabels()[spanseries.Service], Instance: s.GetLabels()[spanseries.Instance]}
		for _, increment := range s.GetIncrements() {
			in.Concurrency[e] += increment.GetDistribution().GetSum() / end.Sub(start).Seconds()
		}
	}
	return nil
}

func (f Finder) addStoredTraces(ctx context.Context, in *correlate.Input) error {
	start, end := extent(in.Trace.Spans)
	found, err := f.Traces.SearchTraces(ctx, &assemblyv1.SearchTracesRequest{
		StartTime: timestamppb.New(start.Add(-lookback)), EndTime: timestamppb.New(end.Add(overlapMargin)), PageSize: maxSummaries,
	})
	if err != nil {
		return fmt.Errorf("search concurrent traces: %w", err)
	}
	budget := uint32(maxOtherSpans)
	for _, s := range found.GetTraces() {
		ended := s.GetStartTime().AsTime().Add(s.GetDuration().AsDuration() + overlapMargin)
		if s.GetTraceId() == in.Trace.ID || ended.Before(start) || s.GetSpanCount() > budget {
			continue
		}
		budget -= s.GetSpanCount()
		other, err := f.Traces.GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: s.GetTraceId()})
		if err != nil && status.Code(err) != codes.NotFound { // sampling may have dropped a live trace
			return fmt.Errorf("read concurrent trace: %w", err)
		}
		in.Others = append(in.Others, toTrace(s.GetTraceId(), other))
	}
	return nil
}
