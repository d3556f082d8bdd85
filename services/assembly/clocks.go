package assembly

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// clockTraces is how many traces of those that close together are looked at for what they tell of clocks and of the quality of data. Few
// are enough, and traces close in no order that matters.
const clockTraces = 32

// newClocks makes a book of some megabytes at most.
func newClocks() *skew.Book {
	return skew.New(skew.Limits{Hosts: 1024, Pairs: 4096, Silence: 10 * time.Minute})
}

// noteClocks adds to the row of a trace how its clocks differ, and sets its start and duration right if they do for certain. What was
// stored of clocks, if anything was, stays if that is more: it is nearer to the time.
func (s *Service) noteClocks(row, stored *Row, p *picture, now time.Time) {
	row.Summary.Clocks = nil
	for _, r := range clocks.Read(s.clocks, p.timed(), now) {
		row.Summary.Clocks = append(row.Summary.Clocks, clockOffset(r.Host, r.Offset))
	}
	if before := stored.summary().GetClocks(); len(before) >= len(row.Summary.GetClocks()) {
		row.Summary.Clocks = before
	}
	if t, _ := row.clocks().Align(p.timed()); t != p.tree {
		row.Summary.StartTime, row.Summary.Duration = timestamppb.New(unix(t.Start)), durationpb.New(length(t.End-t.Start))
	}
}

func (r *Row) summary() *assemblyv1.TraceSummary {
	if r == nil {
		return nil
	}
	return r.Summary
}

// clockOffset writes an offset.
func clockOffset(host string, o skew.Offset) *assemblyv1.ClockOffset {
	m := &assemblyv1.ClockOffset{Host: host, Standing: assemblyv1.ClockStanding(o.Standing + 1)}
	if o.Standing == skew.Known {
		m.Lower, m.Upper = durationpb.New(o.Lower), durationpb.New(o.Upper)
	}
	return m
}
