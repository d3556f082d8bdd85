package silence

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// minMatchedJobs is the number of jobs from which equal counts are no coincidence.
	minMatchedJobs = 30
	// Counts are equal if they differ by at most countTolerance, which allows for retries and the jobs in progress.
	countTolerance = 0.2
	// matchedTime is the longest period whose counts are compared.
	matchedTime = 5 * time.Minute
)

// hasUnhandledJobs reports whether jobs for a consumer are still sent during its silence r, although no span names
// their queue.
func hasUnhandledJobs(s *evidence.Snapshot, consumer string, r evidence.Range) bool {
	return r.Duration() >= harm.MaxStall && (hasUnhandledLinkedJobs(s, consumer, r) || hasUnhandledUnlinkedJobs(s, consumer, r))
}

// hasUnhandledLinkedJobs recognizes the producer by its spans: until r, they were the parents of the consumer's jobs.
func hasUnhandledLinkedJobs(s *evidence.Snapshot, consumer string, r evidence.Range) bool {
	type operation struct{ service, name string }

	isProducer := map[operation]bool{}
	unhandled := 0.0

	for i := range s.Traces {
		t := &s.Traces[i]

		for j := range t.Spans {
			span := &t.Spans[j]
			if span.Kind != int(otlp.KindProducer) || span.Entity == consumer {
				continue
			}

			op := operation{service: span.Entity, name: span.Name}
			job := slices.IndexFunc(t.Spans, func(child evidence.Span) bool { return child.Parent == j && t.End(&child) <= r.End })

			switch {
			case t.Start <= r.Start && job >= 0 && t.Spans[job].Entity == consumer:
				isProducer[op] = true
			case r.Contains(t.Start) && job < 0 && isProducer[op] && span.Peer == "" && !span.Failed:
				unhandled += t.Weight
			}
		}
	}
	return unhandled >= minMatchedJobs
}

// hasUnhandledUnlinkedJobs recognizes the producer by its count: until r, it sent as many messages as the consumer had jobs.
func hasUnhandledUnlinkedJobs(s *evidence.Snapshot, consumer string, r evidence.Range) bool {
	length := min(r.Duration(), matchedTime)

	before := evidence.Range{Start: r.Start.Add(-matchedTime), End: r.Start}
	during := evidence.Range{Start: r.End.Add(-length), End: r.End}

	handled := jobCounts(s, before)[consumer]
	if len(handled) == 0 {
		return false
	}

	sentDuring, handledDuring := unaddressedMessages(s, during), jobCounts(s, during)
	delete(handledDuring, consumer)

	for producer, sent := range unaddressedMessages(s, before) {
		continues := sentDuring[producer] >= max(minMatchedJobs, sent/2*length.Seconds()/matchedTime.Seconds())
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

// stalledConsumer returns the lag of a service that handles none of its jobs, unless its metrics have stopped too.
// Until then, its silence does not mean that it is down.
func (o *observer) stalledConsumer(id string) (lag symptom.Observation, ok bool) {
	spans := o.senders.Activity(baseline.Sender{Entity: id}, evidence.Spans)

	g, hasBaseline := spans.Compare(spans.Longest(o.window.Fault, maxLead), o.window.Fault.Start, o.window.Baseline...)
	if !hasBaseline || !g.IsSuspect() || !hasUnhandledJobs(o.snapshot, id, g.Range) {
		return symptom.Observation{}, false
	}

	// The next export of its metrics may not be due yet.
	secondHalf := evidence.Range{Start: g.Start.Add(g.Duration() / 2), End: g.End}
	if secondHalf.Duration() >= baseline.Smoothing && !o.senders.Sends(id, secondHalf, evidence.Metrics) {
		return symptom.Observation{}, false
	}

	return symptom.Observation{
		Kind: symptom.Lag, Entity: id, Series: o.items(id, nil, evidence.Spans), Strength: g.Strength(), Score: scorePerPause * g.Pauses(), Onset: g.Start,
		Statement: fmt.Sprintf("%s completed no job for %s while messages were still sent.", entity.ServiceName(id), g.Duration().Round(time.Second)),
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
