package lookup

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// MaxLookback is how long before the time range an overlapping trace may start.
const MaxLookback = time.Hour

// overlapping is like Summaries, but continues with the traces that start before the time range and
// reach into it. Assembly selects traces by their start, so it searches earlier intervals for
// traces that are long enough. search must have a start time and no minimum duration.
func overlapping(ctx context.Context, client Assembly, search *assemblyv1.SearchTracesRequest, wanted int) iter.Seq2[*assemblyv1.TraceSummary, error] {
	return func(yield func(*assemblyv1.TraceSummary, error) bool) {
		for row, err := range Summaries(ctx, client, proto.CloneOf(search), wanted) {
			if !yield(row, err) || err != nil {
				return
			}
		}

		start, gap := search.GetStartTime().AsTime(), time.Duration(0)
		for _, lookback := range []time.Duration{time.Second, time.Minute, MaxLookback} {
			from, until := start.Add(-lookback), start.Add(-gap)
			if from.Unix() <= 0 {
				return
			}

			earlier := proto.CloneOf(search)
			earlier.StartTime = timestamppb.New(from)
			earlier.EndTime = timestamppb.New(until)
			earlier.MinDuration = durationpb.New(gap)
			for row, err := range Summaries(ctx, client, earlier, maxPage) {
				if err != nil {
					yield(nil, err)
					return
				}

				at := row.GetStartTime().AsTime()
				if at.Before(until) && !at.Add(row.GetDuration().AsDuration()).Before(start) && !yield(row, nil) {
					return
				}
			}

			gap = lookback
		}
	}
}
