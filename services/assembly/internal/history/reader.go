// Package history computes service statistics, the service graph, charges and the list of entities
// from the series in the metric store. It holds no state, so every replica returns the same results.
package history

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const readTimeout = 30 * time.Second

// Times and durations in this package are in milliseconds, like those of increments.
const (
	step        = int64(eventtime.Step / time.Millisecond)
	maxSkew     = int64(eventtime.MaxSkew / time.Millisecond)
	maxLateness = int64(eventtime.MaxLateness / time.Millisecond)
	// idleListing is how long an idle node or edge remains listed in ranges without an end.
	idleListing = int64(time.Hour / time.Millisecond)
)

// SeriesClient is the subset of the SeriesService client used by this package.
type SeriesClient interface {
	ReadIncrements(context.Context, *anomalyv1.ReadIncrementsRequest, ...grpc.CallOption) (*anomalyv1.ReadIncrementsResponse, error)
}

// Reader answers queries for the tenant of their context. Its errors wrap those of the
// SeriesClient. It is safe for concurrent use.
type Reader struct {
	Series SeriesClient
	Now    func() time.Time
}

// Range is the time range of a query, as described in ListServicesRequest. Start and End may be
// zero. Window is used if Start is zero.
type Range struct {
	Start, End time.Time
	Window     time.Duration
}

// interval is the range (start, end]. Both are multiples of step.
type interval struct{ start, end int64 }

func (in interval) contains(t int64) bool { return in.start < t && t <= in.end }

// roundDown and roundUp round a time to a multiple of unit. Times before 1970 become 0.
func roundDown(t, unit int64) int64 { return max(t, 0) / unit * unit }
func roundUp(t, unit int64) int64   { return roundDown(t+unit-1, unit) }

// resolve returns the windows that r covers and the duration over which rates are computed. A range
// without an end includes timestamps that are ahead of now.
func (r Range) resolve(now int64) (in interval, length int64) {
	end := roundUp(now, step)
	in.end = end + maxSkew
	if !r.End.IsZero() {
		end = roundDown(r.End.UnixMilli(), step)
		in.end = end
	}

	in.start = end - roundUp(r.Window.Milliseconds(), step)
	if !r.Start.IsZero() {
		in.start = roundDown(r.Start.UnixMilli(), step)
	}
	return in, max(end-in.start, step)
}

type (
	series    = anomalyv1.IncrementSeries
	increment = anomalyv1.Increment
)

// total is the resolution that returns one increment per series, at the time of its last increase.
const total = 0

// read returns the increments in an interval at a resolution. Their times are within the interval.
func (rd *Reader) read(ctx context.Context, in interval, resolution int64, selectors ...string) ([]*series, error) {
	req := &anomalyv1.ReadIncrementsRequest{Selectors: selectors, OmitFirstTime: true}
	if resolution != total {
		req.Step = durationpb.New(time.Duration(resolution) * time.Millisecond)
	}
	return rd.send(ctx, in, req)
}

// readLastTimes returns the series that increased in an interval. The one increment of each has only a time.
func (rd *Reader) readLastTimes(ctx context.Context, in interval, selectors ...string) ([]*series, error) {
	return rd.send(ctx, in, &anomalyv1.ReadIncrementsRequest{Selectors: selectors, OmitValues: true, OmitFirstTime: true})
}

// readTimes is like readLastTimes, and also sets the first time of each series.
func (rd *Reader) readTimes(ctx context.Context, in interval, selectors ...string) ([]*series, error) {
	return rd.send(ctx, in, &anomalyv1.ReadIncrementsRequest{Selectors: selectors, OmitValues: true})
}

// send completes a request with its interval, and sends it.
func (rd *Reader) send(ctx context.Context, in interval, req *anomalyv1.ReadIncrementsRequest) ([]*series, error) {
	if in.start = max(in.start, 0); in.start >= in.end || len(req.GetSelectors()) == 0 {
		return nil, nil
	}

	req.StartTime = timestamp(in.start)
	req.EndTime = timestamp(in.end)

	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	resp, err := rd.Series.ReadIncrements(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("read the metric store: %w", err)
	}

	for _, s := range resp.GetSeries() {
		for _, inc := range s.GetIncrements() {
			inc.Time = min(inc.GetTime(), in.end)
		}
	}
	return resp.GetSeries(), nil
}

// lastTime returns the time of the last increment of s.
func lastTime(s *series) (t int64) {
	for _, inc := range s.GetIncrements() {
		t = max(t, inc.GetTime())
	}
	return t
}

func timestamp(ms int64) *timestamppb.Timestamp { return timestamppb.New(time.UnixMilli(ms)) }

// seenTime converts the end of a window, which may be in the future, to a time of observation.
func seenTime(ms, now int64) *timestamppb.Timestamp { return timestamp(min(ms, now)) }
