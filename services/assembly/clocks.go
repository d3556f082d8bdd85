package assembly

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// inspectSample is the number of traces per decision batch that feed the clock skew and data
// quality statistics. Traces close in arbitrary order, so the first few are a fair sample.
const clockTraces = 32

// newSkewEstimator returns an estimator limited to a few megabytes.
func newClocks() *skew.Book {
	return skew.New(skew.Limits{Hosts: 1024, Pairs: 4096, Silence: 10 * time.Minute})
}

// SetClocks records the clock offsets of the trace and corrects its start and duration where the
// skew is certain. The offsets in stored, which may be nil, win unless they cover fewer hosts,
// because they were estimated closer to the time of the trace.
func (row *Row) noteClocks(estimator *skew.Book, stored *Row, p *picture, now time.Time) {
	row.Summary.Clocks = nil
	for _, r := range clocks.Read(estimator, p.timed(), now) {
		row.Summary.Clocks = append(row.Summary.Clocks, clockOffset(r.Host, r.Offset))
	}
	if stored != nil && len(stored.Summary.GetClocks()) >= len(row.Summary.GetClocks()) {
		row.Summary.Clocks = stored.Summary.GetClocks()
	}
	row.correctTimes(p)
}

// CorrectTimes adjusts the start and duration for the recorded clock offsets.
func (row *Row) correctTimes(p *picture) {
	if t, _ := row.clocks().Align(p.timed()); t != p.tree {
		row.Summary.StartTime, row.Summary.Duration = timestamppb.New(unix(t.Start)), durationpb.New(length(t.End-t.Start))
	}
}

// ClockOffset converts an offset to its protobuf form.
func clockOffset(host string, o skew.Offset) *assemblyv1.ClockOffset {
	m := &assemblyv1.ClockOffset{Host: host, Standing: assemblyv1.ClockStanding(o.Standing + 1)}
	if o.Standing == skew.Known {
		m.Lower, m.Upper = durationpb.New(o.Lower), durationpb.New(o.Upper)
	}
	return m
}
