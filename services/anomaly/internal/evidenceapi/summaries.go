package evidenceapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// maxSummaryBytes limits the memory of the rows of one request. It allows about 100,000.
	maxSummaryBytes = 96 << 20
	// maxSummaryTime limits the total length of the ranges of one request.
	maxSummaryTime = 24 * time.Hour
)

var errSummaryTooLarge = fmt.Errorf("the summary exceeds the limit of %d MiB; narrow the time range", maxSummaryBytes>>20)

func (srv *server) ReadSummary(ctx context.Context, in *evidencev1.ReadSummaryRequest) (*evidencev1.ReadSummaryResponse, error) {
	ranges, err := summaryRanges(in.GetRanges())
	if err != nil {
		return nil, err
	}

	merger, err := newMerger(in, ranges)
	if err != nil {
		return nil, err
	}

	err = srv.store.ScanSummaries(ctx, ranges, func(writer uint64, b summary.Block) error {
		merger.Add(writer, b)
		if merger.SizeBytes() > maxSummaryBytes {
			return errSummaryTooLarge
		}
		return nil
	})
	if errors.Is(err, errSummaryTooLarge) {
		return nil, status.Error(codes.ResourceExhausted, err.Error())
	}
	if err != nil {
		return nil, toStatus(err)
	}

	rows, incomplete := merger.Rows()
	rows = slices.DeleteFunc(rows, func(r *summary.Row) bool { return r.Flags&summary.Kubernetes != 0 })

	return &evidencev1.ReadSummaryResponse{Rows: summary.EncodeRows(rows), Incomplete: incomplete}, nil
}

// rowMerger sums blocks into rows.
type rowMerger interface {
	Add(writer uint64, b summary.Block)
	SizeBytes() int64
	Rows() (rows []*summary.Row, incomplete bool)
}

func newMerger(in *evidencev1.ReadSummaryRequest, ranges summary.Ranges) (rowMerger, error) {
	switch step := in.GetStep(); {
	case step == 0:
		merger := summary.NewMerger(ranges, in.GetSettled())
		if in.GetWithCharges() {
			merger.IncludeCharges()
		}

		return merger, nil
	case step < 0 || step > maxSummaryTime.Milliseconds() || len(ranges) != 1:
		return nil, rpc.InvalidArgument("step", fmt.Sprintf("must be between 0 and %v, and requires one range", maxSummaryTime))
	}

	return summary.NewStepper(ranges[0], in.GetStep(), in.GetServices()), nil
}

func (srv *server) ReadSummaryTotals(ctx context.Context, in *evidencev1.ReadSummaryTotalsRequest) (*evidencev1.ReadSummaryTotalsResponse, error) {
	ranges, err := summaryRanges(in.GetRanges())
	if err != nil {
		return nil, err
	}

	var windows []summary.Totals

	err = srv.store.ScanSummaries(ctx, ranges, func(_ uint64, b summary.Block) error {
		switch last := len(windows) - 1; {
		case b.Window == 0:
		case last >= 0 && windows[last].Window == b.Window:
			windows[last].Add(b.Totals())
		default:
			windows = append(windows, b.Totals())
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}

	out := &evidencev1.ReadSummaryTotalsResponse{}
	for _, w := range windows {
		out.Windows = append(out.Windows, &evidencev1.SummaryTotals{
			Window: w.Window, Entries: w.Entries, EntrySeconds: w.EntrySeconds, Errors: w.Errors, Stalled: w.Stalled,
		})
	}

	return out, nil
}

func summaryRanges(in []*evidencev1.Range) (ranges summary.Ranges, err error) {
	var previousEnd, totalMillis int64

	for _, r := range in {
		if r.GetStart() < previousEnd || r.GetEnd() <= r.GetStart() {
			return nil, rpc.InvalidArgument("ranges", "must be increasing, and must not be empty or overlap")
		}

		previousEnd = r.GetEnd()
		totalMillis += r.GetEnd() - r.GetStart()
		ranges = append(ranges, summary.Range{Start: r.GetStart(), End: r.GetEnd()})
	}

	if totalMillis > maxSummaryTime.Milliseconds() {
		return nil, rpc.InvalidArgument("ranges", fmt.Sprintf("must cover at most %v", maxSummaryTime))
	}

	return ranges, nil
}
