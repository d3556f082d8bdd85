package recovery

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// inTraces checks the subjects that only the sampled traces can show.
func (c *checker) inTraces() (signals []Signal) {
	for _, s := range c.Subjects {
		if s.Kind != symptom.CodePath && s.Kind != symptom.LostContext {
			continue
		}
		var last symptom.Episode
		for _, e := range c.detection().Paths.Changes() {
			if (Subject{Kind: e.Kind, Entity: e.Entity, Peer: e.Peer}) == s && e.Range.End > last.Range.End {
				last = e.Episode
			}
		}
		if last.Range.End > c.Window.Fault.Start {
			signals = append(signals, c.judgeEpisode(s, last))
		}
	}
	return signals
}

// judgeEpisode returns a signal whose value is 1 while the symptom is present.
func (c *checker) judgeEpisode(s Subject, last symptom.Episode) Signal {
	name := strings.ReplaceAll(string(s.Kind), "_", " ") + " symptom in traces"
	signal := Signal{Subject: s, During: 1, Series: &evidence.Series{Entity: s.Entity, Peer: s.Peer, Name: name}}
	since := max(c.after.Start, last.Range.End)
	switch normal := c.tracesOf(s.Entity, since); {
	case last.Ongoing && last.Range.End > c.after.Start && !c.isStale(last.Range.End, eventtime.Step):
		signal.State, signal.Current = NotRecovered, 1
	case len(normal) < minRequests || c.isStale(normal[len(normal)-1], eventtime.Step):
		signal.State = NoData
	case last.Ongoing || normal[len(normal)-1].Sub(normal[0]) < c.StableFor:
		signal.State = Unstable
	default:
		signal.State = Recovered
		signal.fall = c.fallOfEpisode(last.Range.End, eventtime.Step)
	}
	return signal
}

// tracesOf returns the start times of the traces that pass through an entity after a time.
func (c *checker) tracesOf(entity string, after evidence.Time) (starts []evidence.Time) {
	hasSpan := func(s evidence.Span) bool { return s.Entity == entity || s.Peer == entity }
	hasLog := func(l evidence.Log) bool { return c.Snapshot.Templates[l.Template].Entity == entity }
	for _, t := range c.Snapshot.Traces {
		if t.Start > after && (slices.ContainsFunc(t.Spans, hasSpan) || slices.ContainsFunc(t.Logs, hasLog)) {
			starts = append(starts, t.Start)
		}
	}
	return starts
}
