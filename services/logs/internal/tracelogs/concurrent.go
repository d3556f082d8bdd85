package tracelogs

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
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

// addConcurrent adds the other requests that may have written the inferred matches, of which there
// must be at least one. After an error, the requests are incomplete.
func (f Finder) addConcurrent(ctx context.Context, in *correlate.Input, matches []correlate.Match) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var records []correlate.Record
	for _, m := range matches {
		if isInferred(m) {
			records = append(records, in.Records[m.Record])
		}
	}
	slices.SortFunc(records, func(a, b correlate.Record) int { return a.Time.Compare(b.Time) })
	return errors.Join(f.addMeanConcurrency(ctx, in, records), f.addStoredTraces(ctx, in, records))
}

// addMeanConcurrency divides the total request time before sampling by the elapsed time (Little's law).
func (f Finder) addMeanConcurrency(ctx context.Context, in *correlate.Input, records []correlate.Record) error {
	start, end := extent(in.Trace.Spans)
	start, end = start.Truncate(eventtime.Step), end.Truncate(eventtime.Step).Add(eventtime.Step)
	var services []string

	for _, r := range records {
		services = append(services, regexp.QuoteMeta(r.Service))
	}

	services = slices.Compact(slices.Sorted(slices.Values(services)))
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

// addStoredTraces adds the traces that were active at any of the records, which are sorted by time.
func (f Finder) addStoredTraces(ctx context.Context, in *correlate.Input, records []correlate.Record) error {
	summaries, err := f.searchAround(ctx, in.Trace, records[len(records)-1].Time)
	if err != nil {
		return err
	}

	budget := uint32(maxOtherSpans)
	for _, s := range summaries {
		if s.GetTraceId() == in.Trace.ID || !overlapsAny(s, records) || s.GetSpanCount() > budget {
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

// searchAround returns the traces that started up to last. Results are limited to the newest, so the
// time after t is searched separately.
func (f Finder) searchAround(ctx context.Context, t correlate.Trace, last time.Time) (summaries []*assemblyv1.TraceSummary, err error) {
	start, end := extent(t.Spans)
	from := start.Add(-lookback)
	for _, until := range []time.Time{end.Add(overlapMargin), last.Add(overlapMargin)} {
		if !until.After(from) {
			break
		}

		found, err := f.Traces.SearchTraces(ctx, &assemblyv1.SearchTracesRequest{
			StartTime: timestamppb.New(from), EndTime: timestamppb.New(until), PageSize: maxSummaries,
		})
		if err != nil {
			return nil, fmt.Errorf("search concurrent traces: %w", err)
		}

		summaries, from = append(summaries, found.GetTraces()...), until
	}
	return summaries, nil
}

func overlapsAny(s *assemblyv1.TraceSummary, records []correlate.Record) bool {
	start := s.GetStartTime().AsTime()
	i, _ := slices.BinarySearchFunc(records, start.Add(-overlapMargin), func(r correlate.Record, t time.Time) int { return r.Time.Compare(t) })
	return i < len(records) && records[i].Time.Before(start.Add(s.GetDuration().AsDuration()+overlapMargin))
}
