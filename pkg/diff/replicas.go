package diff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// exportIntervalMillis is the time within which each running process sends some telemetry.
const exportIntervalMillis = 65_000

// activity describes when the processes of an entity have sent telemetry.
type activity struct {
	entity   *identity.Entity
	service  string
	replicas map[string]*replica
	// versions holds the first and last window of each version.
	versions map[string]summary.Range
	// versionWindows holds all windows of each version.
	versionWindows map[string][]int64
}

type replica struct {
	windows map[entity.Signal][]int64
	// processes holds the first and last window of each instance.
	processes map[string]summary.Range
	lifetime  summary.Range
}

// extend returns the smallest range from a first to a last window that includes r and windows.
func extend(r summary.Range, windows []int64) summary.Range {
	return summary.Range{Start: min(cmp.Or(r.Start, windows[0]), windows[0]), End: max(r.End, windows[len(windows)-1])}
}

func (a *activity) add(s *Sender) {
	r := a.replicas[s.Replica()]
	if r == nil {
		r = &replica{windows: map[entity.Signal][]int64{}, processes: map[string]summary.Range{}}
		a.replicas[s.Replica()] = r
	}

	r.windows[s.Signal] = append(r.windows[s.Signal], s.Windows...)
	r.lifetime = extend(r.lifetime, s.Windows)

	// A process may log for the first time long after its start.
	if s.Signal == entity.Logs {
		return
	}

	process := s.Instance + " " + s.Process + " " + s.ContainerID
	r.processes[process] = extend(r.processes[process], s.Windows)

	if s.Version != "" {
		a.versions[s.Version] = extend(a.versions[s.Version], s.Windows)
		a.versionWindows[s.Version] = append(a.versionWindows[s.Version], s.Windows...)
	}
}

// readSenders sets the activities and the losses.
func (c *comparison) readSenders() {
	byEntity := map[*identity.Entity]*activity{}

	for i := range c.Senders {
		s := &c.Senders[i]

		e := c.table.Sender(s.Service.ID(), s.Replica())
		if len(s.Windows) == 0 {
			continue
		}
		if byEntity[e] == nil {
			byEntity[e] = &activity{
				entity: e, service: s.Service.ID(), replicas: map[string]*replica{},
				versions: map[string]summary.Range{}, versionWindows: map[string][]int64{},
			}
		}

		byEntity[e].add(s)
	}

	c.activities = byEntity
	c.losses = c.findLosses(slices.Collect(maps.Values(byEntity)))
}

// compareReplicas reports new versions, and the replicas that start, restart or fall silent.
func (c *comparison) compareReplicas() {
	for e, a := range c.activities {
		if !c.includes(e) {
			continue
		}

		isDeployed := c.compareVersions(a)
		c.reportRollbacks(a)

		for name := range a.replicas {
			c.compareSilence(a, name)

			if !isDeployed {
				c.compareProcesses(a, name)
			}
		}
	}
}

// addEvent adds the finding of a result of eventRow, whose time is the end of a window.
func (c *comparison) addEvent(a *activity, kind Kind, event Row, weight float64, text string) {
	window := event.plot.events[0]
	onset := window - eventtime.Step.Milliseconds()

	finding := &Finding{
		Kind: kind, Text: text + ", " + c.when(onset) + ".", Notable: c.Period.Contains(window), Onset: onset,
		Entities: []*identity.Entity{a.entity}, Source: Source{Service: a.service}, weight: weight * c.recency(onset), Row: event,
	}
	if kind == KindReplica {
		finding.facts = []*fact.Fact{{Symptom: fact.Restart, Entity: a.entity.ID(), Strength: c.recency(onset)}}
	}

	c.add(finding)
}

// recency falls from 1 for a time in the period to 0.5 at the start of ChangeLookback.
func (c *comparison) recency(t int64) float64 {
	return 1 - saturate(float64(max(0, c.Period.Start-t)), float64(ChangeLookback.Milliseconds()))
}

// compareVersions reports the versions that are new, and whether one began in the period.
func (c *comparison) compareVersions(a *activity) (isDeployed bool) {
	// A version that has run all along sends spans at once, and metrics within their interval.
	known := min(c.Baseline[0].Start+exportIntervalMillis, c.Period.Start)
	if a.entity.IsTraced {
		known = c.Baseline[0].Start + 2*eventtime.Step.Milliseconds()
	}

	since := max(c.Period.Start-ChangeLookback.Milliseconds(), known)

	for version, seen := range a.versions {
		var earlier []string

		for _, other := range slices.Sorted(maps.Keys(a.versions)) {
			if r := a.versions[other]; r.Start < seen.Start && r.End > seen.Start-ChangeLookback.Milliseconds() {
				earlier = append(earlier, other)
			}
		}

		if seen.Start > since && seen.End > c.Period.Start && len(earlier) > 0 {
			text := fmt.Sprintf("%s changes from version %s to %s", a.entity.Label, strings.Join(earlier, " and "), version)

			deploy := eventRow(a.entity.Label, "Version", seen.Start)
			deploy.Before = strings.Join(earlier, ", ")
			deploy.Now = version

			c.addEvent(a, KindChange, deploy, weightChange, text)

			isDeployed = isDeployed || seen.Start > c.Period.Start-restartLookback.Milliseconds()
		}
	}

	return isDeployed
}

// compareProcesses reports the new processes of a replica, unless its entity replaces workers all the time.
func (c *comparison) compareProcesses(a *activity, name string) {
	since := max(c.Period.Start-restartLookback.Milliseconds(), c.Baseline[0].Start+sliceTime.Milliseconds())

	var started []int64

	for _, p := range a.replicas[name].processes {
		if p.Start > since {
			started = append(started, p.Start)
		}
	}

	if len(started) == 0 {
		return
	}

	var earlier, replaced float64

	for _, r := range a.replicas {
		for _, p := range r.processes {
			if p.Start <= since {
				earlier++
			}
			if p.Start <= since && p.Start > c.Baseline[0].Start+exportIntervalMillis {
				replaced++
			}
		}
	}

	observed := float64(max(1, since-c.Baseline[0].Start-exportIntervalMillis))
	expected := replaced / float64(len(a.replicas)) * float64(c.Period.End-since) / observed
	hasWorkers := len(a.replicas[name].processes) > len(started)+2

	if earlier == 0 || hasWorkers && surprise(float64(len(started)), max(expected, 0.5)) < minSurprise/2 {
		return
	}

	text := replicaLabel(a.entity, name) + " has a new process"
	event := eventRow(replicaName(a.entity, name), "New process", slices.Min(started))

	if a.replicas[name].lifetime.Start > since {
		text = a.entity.Label + " has the new replica " + name
		event.Signal = "New replica"
	}

	c.addEvent(a, KindReplica, event, weightRestart, text)
}

// compareSilence reports a replica whose spans or metrics pause for much longer than in the baseline.
func (c *comparison) compareSilence(a *activity, name string) {
	var silent, lost []pause

	// The last of these signals that pauses describes the silence.
	for _, signal := range []entity.Signal{entity.Traces, entity.Logs, entity.Metrics} {
		var longest, longestLost pause

		for _, p := range c.pausesOf(a, a.replicas[name], signal) {
			switch {
			case !a.replicas[name].isUnusual(p):
			case c.mayBeLost(p):
				longestLost = longer(longestLost, p)
			default:
				longest = longer(longest, p)
			}
		}

		if longest.millis() > 0 {
			silent = append(silent, longest)
		}
		if longestLost.millis() > 0 {
			lost = append(lost, longestLost)
		}
	}

	switch {
	case len(silent) > 0:
		c.reportSilence(a, name, silent)
	case len(lost) > 0:
		finding := pauseFinding(a, name, lost)
		finding.Text += " Another service lacks the telemetry of that time too, so it may have been lost."
		finding.weight = weightRepeated

		c.add(finding)
	}
}

func longer(a, b pause) pause {
	if b.millis() > a.millis() {
		return b
	}

	return a
}

// isUnusual reports whether a pause of r is much longer than its usual pauses.
func (r *replica) isUnusual(p pause) bool {
	switch p.signal {
	case entity.Traces:
		return p.millis() > usualVariation*p.usualMillis+2*eventtime.Step.Milliseconds()
	case entity.Metrics: // these are sent at a fixed interval, with or without requests
		return p.millis() > p.usualMillis+eventtime.Step.Milliseconds()
	default: // most logs are irregular, so they count only if there is no other signal
		return len(r.windows) == 1 && p.millis() > countFactor*p.usualMillis+sliceTime.Milliseconds()
	}
}

// pauseFinding states the pauses of a replica, with the figures of the last one. Its row has the most frequent signal.
func pauseFinding(a *activity, name string, pauses []pause) *Finding {
	nouns := map[entity.Signal]string{entity.Traces: "spans", entity.Logs: "logs", entity.Metrics: "metrics"}

	var phrases []string
	for _, p := range pauses {
		phrases = append(phrases, fmt.Sprintf("%s for %v (longest pause before: %s)", nouns[p.signal], p.Duration(), formatMillis(p.usualMillis)))
	}

	first, last := pauses[0], pauses[len(pauses)-1]

	// One late export is no outage.
	tone := ToneNeutral
	if first.millis() > first.usualMillis*3/2 {
		tone = ToneFailed
	}

	return &Finding{
		Kind: KindReplica, Text: fmt.Sprintf("%s sends no %s.", replicaLabel(a.entity, name), strings.Join(phrases, " and no ")),
		Entities: []*identity.Entity{a.entity}, Source: Source{Service: a.service}, Onset: last.Start,
		Figure: Figure{Value: last.Duration().Seconds()}, Baseline: Figure{Value: float64(last.usualMillis) / 1000},
		Row: Row{
			Entity: replicaName(a.entity, name), Signal: "Longest time without " + nouns[first.signal], Tone: tone,
			Before: phrase.Seconds(float64(first.usualMillis) / 1000), Now: phrase.Seconds(first.Duration().Seconds()),
			plot: plot{events: a.replicas[name].windows[first.signal]},
		},
	}
}

// reportSilence adds the finding for the pauses of a replica that no loss explains.
func (c *comparison) reportSilence(a *activity, name string, pauses []pause) {
	r, last := a.replicas[name], pauses[len(pauses)-1]

	finding := pauseFinding(a, name, pauses)
	finding.Notable = true
	finding.weight = weightCount

	if last.signal == entity.Metrics {
		finding.weight = weightSilence
	}

	secondHalf := summary.Range{Start: last.Start + last.millis()/2, End: last.End}

	var isReplaced, hasActivePeer, hasReportingPeer bool

	for _, peer := range a.replicas {
		isReplaced = isReplaced || peer != r && peer.lifetime.Start > finding.Onset-restartLookback.Milliseconds()
		hasActivePeer = hasActivePeer || peer != r && slices.ContainsFunc(peer.windows[entity.Traces], secondHalf.Contains)
		hasReportingPeer = hasReportingPeer || peer != r && last.signal == entity.Metrics && c.reportsDuring(a, peer, last)
	}

	switch {
	case isReplaced:
		finding.Text += " A new replica has started."
		finding.Row.Detail = "replaced"
		finding.Row.Tone = ToneNeutral
		finding.Notable = false
		finding.weight = weightRepeated
	case hasActivePeer:
		finding.Text += " Another replica still sends spans."
		finding.weight = weightSilence
	case hasReportingPeer:
		finding.Text += " Another replica still sends metrics."
	}

	afterGap := summary.Range{Start: last.End, End: c.dataEnd()}
	if slices.ContainsFunc(r.windows[entity.Traces], afterGap.Contains) {
		finding.Text += " The pause has ended."
	}

	// A replica sends no spans if nothing calls it, but its metrics would continue.
	silence := &fact.Fact{Symptom: fact.Silence, Entity: a.entity.ID(), Strength: factorMinor * finding.weight, Onset: evidence.Time(finding.Onset)}
	silence.Key = keyOf(silence, "", "")

	if finding.weight == weightSilence {
		silence.Strength = 1
	}
	if (hasActivePeer || hasReportingPeer) && finding.Notable {
		silence.Confined = silence.Entity
		silence.Replica = name
	}

	c.judgeSilence(silence, a, last.signal)

	finding.facts = []*fact.Fact{silence}
	c.add(finding)
}

// reportsDuring reports whether a replica sends its metrics as usual while another replica is overdue.
func (c *comparison) reportsDuring(a *activity, peer *replica, p pause) bool {
	for _, own := range c.pausesOf(a, peer, entity.Metrics) {
		if peer.isUnusual(own) && own.Start < p.End && p.Start < own.End {
			return false
		}
	}

	overdue := summary.Range{Start: p.due() - 2*eventtime.Step.Milliseconds(), End: p.End}

	return slices.ContainsFunc(peer.windows[entity.Metrics], overdue.Contains)
}

// reportChanges lists the changes in and shortly before the period.
func (c *comparison) reportChanges() {
	recent := summary.Range{Start: c.Period.Start - ChangeLookback.Milliseconds(), End: c.Period.End}

	for _, change := range c.Changes {
		if !recent.Contains(change.Time) {
			continue
		}

		if entities := c.entitiesOf(change); len(entities) > 0 || c.inScope == nil {
			c.add(&Finding{
				Kind: KindChange, Text: fmt.Sprintf("%s (%s).", strings.TrimSuffix(summary.Shorten(change.Text, maxQuoteBytes), "."), c.when(change.Time)),
				Notable: c.Period.Contains(change.Time), Entities: entities, Onset: change.Time, weight: weightChange * c.recency(change.Time),
				Row: changeRow(change, entities),
			})
		}
	}
}

func changeRow(change Change, entities []*identity.Entity) Row {
	r := eventRow("", phrase.Cut(strings.TrimSuffix(change.Text, "."), maxQuoteBytes), change.Time)

	if len(entities) > 0 {
		r.Entity = entities[0].Label
	}
	if change.IsProblem {
		r.Tone = ToneFailed
	}

	return r
}

func (c *comparison) entitiesOf(change Change) (found []*identity.Entity) {
	for _, s := range change.Subjects {
		for _, e := range c.table.FindWorkload(s.Name, s.Namespace) {
			if c.includes(e) && !slices.Contains(found, e) {
				found = append(found, e)
			}
		}
	}

	return found
}
