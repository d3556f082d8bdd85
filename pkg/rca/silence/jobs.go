package silence

import (
	"fmt"
	"math"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// minMatchedJobs is the number of jobs from which equal counts are no coincidence.
	minMatchedJobs = 30
	// Counts are equal if they differ by at most countTolerance, which allows for retries and the jobs in progress.
	countTolerance = 0.2
)

// hasUnhandledJobs reports whether jobs for a consumer are still sent during its silence r, although no span names
// their queue. The producer is recognized by its count: until r, it sent as many messages as the consumer had jobs.
func hasUnhandledJobs(s *evidence.Snapshot, consumer string, r evidence.Range) bool {
	if r.Duration() < minWorkerSilence {
		return false
	}

	before := evidence.Range{Start: r.Start.Add(-minWorkerSilence), End: r.Start}
	during := evidence.Range{Start: r.End.Add(-minWorkerSilence), End: r.End}

	handled := jobCounts(s, before)[consumer]
	if len(handled) == 0 {
		return false
	}

	sentDuring, handledDuring := unaddressedMessages(s, during), jobCounts(s, during)
	delete(handledDuring, consumer)

	for producer, sent := range unaddressedMessages(s, before) {
		continues := 2*sentDuring[producer] >= sent
		if !continues || !matchesAny(handled, sent) {
			continue
		}

		hasOtherConsumer := false
		for _, counts := range handledDuring {
			hasOtherConsumer = hasOtherConsumer || matchesAny(counts, sentDuring[producer])
		}
		if !hasOtherConsumer {
			return true
		}
	}
	return false
}

// stalledConsumer returns the lag of a service that still sends metrics, but handles none of its jobs.
// It is running, so its silence does not mean that it is down.
func (o *observer) stalledConsumer(id string) (lag symptom.Observation, ok bool) {
	spans := o.senders.Activity(baseline.Sender{Entity: id}, evidence.Spans)

	g, hasBaseline := spans.Compare(spans.Longest(o.window.Fault, maxLead), o.window.Fault.Start, o.window.Baseline...)
	if !hasBaseline || !g.IsSuspect() || !hasUnhandledJobs(o.snapshot, id, g.Range) {
		return symptom.Observation{}, false
	}

	secondHalf := evidence.Range{Start: g.Start.Add(g.Duration() / 2), End: g.End}
	if !o.senders.Sends(id, secondHalf, evidence.Metrics) {
		return symptom.Observation{}, false
	}

	return symptom.Observation{
		Kind: symptom.Lag, Entity: id, Series: o.items(id, nil, evidence.Spans), Strength: g.Strength(), Score: scorePerPause * g.Pauses(), Onset: g.Start,
		Statement: fmt.Sprintf("%s is running, but completed no job for %s while messages were still sent.", entity.ServiceName(id), g.Duration().Round(time.Second)),
	}, true
}

func matchesAny(jobs []float64, messages float64) bool {
	for _, n := range jobs {
		if n >= minMatchedJobs && math.Abs(n-messages) <= countTolerance*messages {
			return true
		}
	}
	return false
}

// jobCounts returns the numbers of jobs of each service in r: those of each operation, and then their total.
func jobCounts(s *evidence.Snapshot, r evidence.Range) map[string][]float64 {
	counts, totals := map[string][]float64{}, map[string]float64{}
	for i := range s.Entries {
		if e := &s.Entries[i]; e.Kind == otlp.KindConsumer {
			n := e.Sum(e.Requests, r)
			counts[e.Entity] = append(counts[e.Entity], n)
			totals[e.Entity] += n
		}
	}

	for service, total := range totals {
		counts[service] = append(counts[service], total)
	}
	return counts
}

// unaddressedMessages returns the number of messages that the successful requests of each service sent in r without
// naming a queue. The key "" has the total.
func unaddressedMessages(s *evidence.Snapshot, r evidence.Range) map[string]float64 {
	produces := producers(s)
	sent := map[string]float64{}

	for i := range s.Entries {
		e := &s.Entries[i]
		for j := range e.Charges {
			c := &e.Charges[j]
			if produces[c.Client] && c.Owner == entity.Unidentified(c.Client, "") {
				n := e.Sum(c.Calls, r)
				sent[c.Client] += n
				sent[""] += n
			}
		}
	}
	return sent
}

// producers returns the services that have a sampled producer span without a peer.
func producers(s *evidence.Snapshot) map[string]bool {
	found := map[string]bool{}
	for i := range s.Traces {
		for j := range s.Traces[i].Spans {
			if span := &s.Traces[i].Spans[j]; span.Kind == int(otlp.KindProducer) && span.Peer == "" {
				found[span.Entity] = true
			}
		}
	}
	return found
}
