package monitor

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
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
	// checkpointTime is that of the checkpoint which state continues, and seen describes the windows that it has judged.
	checkpointTime evidence.Time
	seen           collect.Position
	state          []byte
}

// position returns the value of collect.Request.Seen for a checkpoint that has seen the windows up to a time.
func (p *watchProgress) position(checkpointTime evidence.Time) collect.Position {
	if checkpointTime != p.checkpointTime {
		return collect.Position{}
	}
	return p.seen
}

// detect returns the state of detection at the end of a ledger, and advances p. The ledger is the result of a request
// with the position of p, and has all writes up to a revision.
func (p *watchProgress) detect(ledger *evidence.Snapshot, checkpointTime evidence.Time, revision uint64, dismissed []incident.Known) (*detect.State, error) {
	if isContinued := p.state != nil && ledger.Range.Start == p.position(checkpointTime).Time; !isContinued {
		*p = watchProgress{checkpointTime: checkpointTime, seen: collect.Position{Time: checkpointTime}, state: ledger.Checkpoint}
	}

	p.seen.Revision = revision

	detection, err := detect.Decode(p.state)
	if err != nil {
		return nil, err
	}

	complete := min(ledger.Complete, countRequests(ledger).lastWindow)
	settled := complete.Add(-max(watchLag, detection.LongestSettlingTime()))

	if settled.Sub(p.seen.Time) >= watchStride {
		detection.Advance(ledger, settled, dismissed)

		if p.state, err = detection.Encode(); err != nil {
			return nil, err
		}

		p.seen.Time = settled
	}

	detection.Advance(ledger, ledger.Range.End, dismissed)

	return detection, nil
}

// requestCount tells whether two snapshots of the ledger differ.
type requestCount struct {
	lastWindow evidence.Time
	requests   float64
}

func countRequests(ledger *evidence.Snapshot) (c requestCount) {
	for i := range ledger.Entries {
		e := &ledger.Entries[i]

		for j, requests := range e.Requests {
			c.lastWindow = max(c.lastWindow, e.Times[j])
			c.requests += requests
		}
	}

	return c
}
