package model

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Clocks returns the clock offsets recorded for the hosts of the trace.
func (r *TraceSummary) Clocks() clocks.Clocks {
	all := make(clocks.Clocks)
	for _, c := range r.Proto.GetClocks() {
		all[c.GetHost()] = skew.Offset{Standing: skew.Standing(max(c.GetStanding(), 1) - 1), Lower: c.GetLower().AsDuration(), Upper: c.GetUpper().AsDuration()}
	}
	return all
}

// ClockTrace returns the spans with their hosts, for clock skew analysis.
func (p *TraceView) ClockTrace() *clocks.Trace {
	return &clocks.Trace{Spans: p.spans, Tree: p.Tree, Host: func(i int32) []byte { return clocks.Host(p.Request(i), p.Entries[i].Resource) }}
}

// Align corrects the span tree for clock skew and returns the server spans whose offset was
// guessed.
func (p *TraceView) Align(c clocks.Clocks) (guessed []int32) {
	p.Tree, guessed = c.Align(p.ClockTrace())
	return guessed
}

// SetClocks records the clock offsets of the trace and corrects its start and duration where the
// skew is certain. The offsets in stored, which may be nil, win unless they cover fewer hosts,
// because they were estimated closer to the time of the trace.
func (row *TraceSummary) SetClocks(estimator *skew.Book, stored *TraceSummary, p *TraceView, now time.Time) {
	row.Proto.Clocks = nil
	for _, r := range clocks.Read(estimator, p.ClockTrace(), now) {
		row.Proto.Clocks = append(row.Proto.Clocks, ClockOffset(r.Host, r.Offset))
	}
	if stored != nil && len(stored.Proto.GetClocks()) >= len(row.Proto.GetClocks()) {
		row.Proto.Clocks = stored.Proto.GetClocks()
	}
	row.CorrectTimes(p)
}

// CorrectTimes adjusts the start and duration for the recorded clock offsets.
func (row *TraceSummary) CorrectTimes(p *TraceView) {
	if t, _ := row.Clocks().Align(p.ClockTrace()); t != p.Tree {
		row.Proto.StartTime, row.Proto.Duration = timestamppb.New(Time(t.Start)), durationpb.New(Duration(t.End-t.Start))
	}
}

// ClockOffset converts an offset to its protobuf form.
func ClockOffset(host string, o skew.Offset) *assemblyv1.ClockOffset {
	m := &assemblyv1.ClockOffset{Host: host, Standing: assemblyv1.ClockStanding(o.Standing + 1)}
	if o.Standing == skew.Known {
		m.Lower, m.Upper = durationpb.New(o.Lower), durationpb.New(o.Upper)
	}
	return m
}
