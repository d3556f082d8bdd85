package monitor

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

const (
	// watchLag is the age from which few windows are revised: the export interval of spans, the idle timeout of traces
	// and a margin. A revision only costs the windows since the checkpoint.
	watchLag = 20 * time.Second
	// watchStride is the event time between two states of watchProgress. Each costs an encoding.
	watchStride = 15 * time.Second
)

// watchProgress is the state of detection at a time between the checkpoint and the end of the ledger. The zero value
// has none.
type watchProgress struct {
	// folded is the range from the checkpoint to state, and count describes the ledger in it.
	folded evidence.Range
	count  requestCount
	state  []byte
}

// detect returns the state of detection at the end of a ledger, whose checkpoint has seen the windows up to a time. It
// resumes from p unless the checkpoint or the windows that p has seen have changed, and advances p.
func (p *watchProgress) detect(ledger *evidence.Snapshot, checkpointTime evidence.Time, dismissed []incident.Known) (*detect.State, error) {
	isCurrent := p.state != nil && p.folded.Start == checkpointTime && p.folded.End <= ledger.Range.End
	if !isCurrent || countRequests(ledger, p.folded) != p.count {
		*p = watchProgress{folded: evidence.Range{Start: checkpointTime, End: checkpointTime}, state: ledger.Checkpoint}
	}

	detection, err := detect.Decode(p.state)
	if err != nil {
		return nil, err
	}

	complete := min(ledger.Complete, countRequests(ledger, ledger.Range).lastWindow)
	settled := complete.Add(-max(watchLag, detection.LongestSettlingTime()))

	if settled.Sub(p.folded.End) >= watchStride {
		detection.Advance(ledger, settled, dismissed)

		if p.state, err = detection.Encode(); err != nil {
			return nil, err
		}

		p.folded.End = settled
		p.count = countRequests(ledger, p.folded)
	}

	detection.Advance(ledger, ledger.Range.End, dismissed)

	return detection, nil
}

// requestCount tells whether two snapshots of the ledger differ.
type requestCount struct {
	lastWindow      evidence.Time
	requests, timed float64
	revisions       int
}

func countRequests(ledger *evidence.Snapshot, r evidence.Range) (c requestCount) {
	for i := range ledger.Entries {
		e := &ledger.Entries[i]

		for j, t := range e.Times {
			if r.Contains(t) {
				c.lastWindow = max(c.lastWindow, t)
				c.requests += e.Requests[j]
				c.timed += e.Timed[j]
			}
		}
	}

	for _, revision := range ledger.Revisions {
		if r.Contains(revision.Start) {
			c.revisions++
		}
	}

	return c
}
