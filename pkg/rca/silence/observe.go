package silence

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// scorePerPause converts the length of a gap to a score.
	scorePerPause = 10
	// maxLead is how long before a fault a sender may have stopped and still be related to it, in addition
	// to its export interval. It also limits the overlap of a rolling replacement.
	maxLead = time.Minute
)

// observer holds the state of one call to Observe.
type observer struct {
	snapshot *evidence.Snapshot
	senders  *baseline.Senders
	window   symptom.Window
	// itemsOf has the series of the signal evidence.Items by entity.
	itemsOf map[string][]*evidence.Series
}

// gap is a period without any telemetry from a sender, as measured in the source that shows it best.
type gap struct {
	baseline.Gap
	source evidence.Source
}

// Observe tests each entity for silence in a window. It omits those that are idle or whose telemetry is only lost.
// prepared is the result of series.Prepare for s.
func Observe(s *evidence.Snapshot, prepared []series.Prepared, w symptom.Window) (observations []symptom.Observation) {
	o := observer{snapshot: s, senders: baseline.NewSenders(s), window: w, itemsOf: map[string][]*evidence.Series{}}

	for i := range s.Series {
		if items := &s.Series[i]; items.Signal == evidence.Items {
			o.itemsOf[items.Entity] = append(o.itemsOf[items.Entity], items)
		}
	}

	for _, id := range o.senders.Entities() {
		if lag, ok := o.stalledConsumer(id); ok {
			observations = append(observations, lag)
			continue
		}

		g, ok := o.longestGap(baseline.Sender{Entity: id})
		if !ok {
			continue
		}

		if !g.IsSuspect() {
			instances, longest := o.silentInstances(id, g)
			observations = append(observations, o.observation(id, instances, longest))
			continue
		}

		// Spans and logs end with the calls, whereas metrics do not.
		demand := demandOf(s, prepared, id, g.Range)
		isIdle := demand == noDemand && !o.hasStoppedMetrics(id, g.Range)
		isLost := demand == metDemand || spanLoss{snapshot: s, prepared: prepared, senders: o.senders}.covers(id, g.Range)
		if !isLost && !isIdle {
			observations = append(observations, o.observation(id, nil, g))
		}
	}
	return observations
}

func (o *observer) hasStoppedMetrics(id string, r evidence.Range) bool {
	_, isOut := o.senders.Outage(id, r)
	return isOut
}

// longestGap returns the longest period of the fault without any telemetry from a sender. It returns false
// if the sender has no baseline or had stopped long before.
func (o *observer) longestGap(sender baseline.Sender) (longest gap, ok bool) {
	all := o.senders.Activity(sender)
	silent := all.Longest(o.window.Fault, maxLead+2*all.Step)
	if silent.Duration() <= 0 {
		return gap{}, false
	}

	for _, source := range o.senders.Sources(sender) {
		g, hasBaseline := o.senders.Activity(sender, source).Compare(silent, o.window.Fault.Start, o.window.Baseline...)
		if hasBaseline && (!ok || g.Pauses() > longest.Pauses()) {
			longest = gap{g, source}
			ok = true
		}
	}
	return longest, ok
}

// silentInstances returns the instances that stopped without being replaced, and their longest gap. Without
// such instances, that is the gap of the whole entity.
func (o *observer) silentInstances(id string, whole gap) (silent []string, longest gap) {
	instances := o.senders.Instances(id)

	var starts []evidence.Time
	for _, instance := range instances {
		starts = append(starts, o.senders.Windows(baseline.Sender{Entity: id, Instance: instance})[0])
	}

	longest = whole
	for i, instance := range instances {
		sender := baseline.Sender{Entity: id, Instance: instance}
		g, ok := o.longestGap(sender)
		if !ok || !g.IsSuspect() {
			continue
		}

		step := o.senders.Activity(sender).Step
		replacement := evidence.Range{Start: max(starts[i].Add(step), g.Start.Add(-maxLead)), End: g.Start.Add(2 * step)}
		if slices.ContainsFunc(starts, replacement.Contains) || o.endedInRollout(sender, g.Start) {
			continue
		}

		silent = append(silent, instance)

		if g.Pauses() > longest.Pauses() {
			longest = g
		}
	}
	return silent, longest
}

// endedInRollout reports whether an instance that stopped at end was superseded by another version. A canary
// runs for minutes before the old instances stop.
func (o *observer) endedInRollout(sender baseline.Sender, end evidence.Time) bool {
	for _, e := range o.snapshot.Entities {
		at := slices.IndexFunc(e.Instances, func(i evidence.Instance) bool { return e.ID == sender.Entity && i.ID == sender.Instance })
		if at < 0 {
			continue
		}

		old := e.Instances[at]
		for _, i := range e.Instances {
			isNewer := i.Version != old.Version && i.Seen.Start > old.Seen.Start
			if isNewer && i.Seen.End > end && end.Sub(i.Seen.Start).Abs() <= baseline.MaxRollout {
				return true
			}
		}
	}
	return false
}

func (o *observer) observation(id string, instances []string, g gap) symptom.Observation {
	name := entity.ServiceName(id)
	out := symptom.Observation{
		Kind: symptom.Silence, Entity: id, Instances: instances, Series: o.items(id, instances, g.source),
		Strength: g.Strength(), Score: scorePerPause * g.Pauses(), Statement: name + " continued to send telemetry.",
	}
	if !g.IsSuspect() {
		return out
	}

	out.Onset = g.Start
	out.Statement = fmt.Sprintf("%s sent no telemetry for %s%s.", name, g.Duration().Round(time.Second), symptom.OnlyOn(instances))
	if o.senders.FailsScrapes(id, g.Range) {
		out.Statement += " Its scrapes failed."
	}
	return out
}

// items returns the rate of the telemetry of an entity, or of one of the given instances.
func (o *observer) items(id string, instances []string, source evidence.Source) *evidence.Series {
	for _, s := range o.itemsOf[id] {
		isSender := len(instances) == 0 || slices.Contains(instances, s.Instance)
		if isSender && s.Source == source {
			return s
		}
	}
	return nil
}
