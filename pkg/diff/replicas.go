package diff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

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
	}
}

// compareReplicas reports new versions, and the replicas that start, restart or fall silent.
func (c *comparison) compareReplicas() {
	byEntity := map[*identity.Entity]*activity{}

	for i := range c.Senders {
		s := &c.Senders[i]

		e := c.table.Sender(s.Service.ID(), s.Replica())
		if !c.includes(e) || len(s.Windows) == 0 {
			continue
		}
		if byEntity[e] == nil {
			byEntity[e] = &activity{entity: e, service: s.Service.ID(), replicas: map[string]*replica{}, versions: map[string]summary.Range{}}
		}

		byEntity[e].add(s)
	}

	for _, a := range byEntity {
		isDeployed := c.compareVersions(a)

		for name := range a.replicas {
			c.compareSilence(a, name)

			if !isDeployed {
				c.compareProcesses(a, name)
			}
		}
	}
}

func (c *comparison) addEvent(a *activity, kind Kind, window int64, weight float64, text string) {
	onset := window - eventtime.Step.Milliseconds()

	fact := &Fact{
		Kind: kind, Text: text + ", " + c.when(onset) + ".", Notable: c.Period.Contains(window), Onset: onset,
		Entities: []*identity.Entity{a.entity}, Source: Source{Service: a.service}, weight: weight * c.recency(onset),
	}
	if kind == KindReplica {
		fact.Symptoms = []Symptom{{Name: Restart, Entity: a.entity, Strength: c.recency(onset)}}
	}

	c.add(fact)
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
			c.addEvent(a, KindChange, seen.Start, weightChange, text)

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
	if a.replicas[name].lifetime.Start > since {
		text = a.entity.Label + " has the new replica " + name
	}

	c.addEvent(a, KindReplica, slices.Min(started), weightRestart, text)
}

// compareSilence reports a replica whose spans or metrics pause for much longer than in the baseline.
func (c *comparison) compareSilence(a *activity, name string) {
	var (
		signals   []string
		mayBeLost bool
	)

	fact := &Fact{Kind: KindReplica, Notable: true, Entities: []*identity.Entity{a.entity}, Source: Source{Service: a.service}}
	r := a.replicas[name]

	if gap, usual := c.longestGaps(r.windows[entity.Traces]); usual > 0 && gap.End-gap.Start > usualVariation*usual+2*eventtime.Step.Milliseconds() {
		signals = append(signals, "spans"+formatGap(gap, usual))
		fact.setSilence(gap, usual, weightCount)
	}

	// Most logs are irregular, so they count only if there is no other signal.
	if gap, usual := c.longestGaps(r.windows[entity.Logs]); len(r.windows) == 1 && usual > 0 && gap.End-gap.Start > countFactor*usual+sliceTime.Milliseconds() {
		signals = append(signals, "logs"+formatGap(gap, usual))
		fact.setSilence(gap, usual, weightCount)
	}

	// Metrics are sent at a fixed interval, with or without requests.
	if gap, usual := c.longestGaps(r.windows[entity.Metrics]); usual > 0 && gap.End-gap.Start > usual+eventtime.Step.Milliseconds() {
		signals = append(signals, "metrics"+formatGap(gap, usual))

		if mayBeLost = c.mayBeLost(a, gap, usual); !mayBeLost {
			fact.setSilence(gap, usual, weightSilence)
		} else if len(signals) == 1 {
			fact.setSilence(gap, usual, weightRepeated)
			fact.Notable = false
		}
	}

	if len(signals) == 0 {
		return
	}

	fact.Text = fmt.Sprintf("%s sends no %s.", replicaLabel(a.entity, name), strings.Join(signals, " and no "))

	middle := summary.Range{Start: fact.Onset + int64(fact.Figure.Value*500), End: fact.Onset + int64(fact.Figure.Value*1000)}

	var isReplaced, hasActivePeer bool

	for _, peer := range a.replicas {
		isReplaced = isReplaced || peer != r && peer.lifetime.Start > fact.Onset-restartLookback.Milliseconds()
		hasActivePeer = hasActivePeer || peer != r && slices.ContainsFunc(peer.windows[entity.Traces], middle.Contains)
	}

	switch {
	case isReplaced:
		fact.Text += " A new replica has started."
		fact.Notable = false
		fact.weight = weightRepeated
	case mayBeLost && !fact.Notable:
	case hasActivePeer:
		fact.Text += " Another replica still sends spans."
		fact.weight = weightSilence
	}

	afterGap := summary.Range{Start: middle.End, End: min(c.Period.End, c.Settled)}
	if slices.ContainsFunc(r.windows[entity.Traces], afterGap.Contains) {
		fact.Text += " The pause has ended."
	}

	if mayBeLost {
		fact.Text += " Another service lacks the metrics of that time too, so they may have been lost."
	}

	// A replica sends no spans if nothing calls it, but its metrics would continue.
	symptom := Symptom{Name: Silence, Entity: a.entity, Strength: factorMinor * fact.weight}
	if fact.weight == weightSilence {
		symptom.Strength = 1
	}
	if hasActivePeer && fact.Notable {
		symptom.Confined = a.entity
		symptom.Replica = name
	}

	fact.Symptoms = []Symptom{symptom}
	c.add(fact)
}

// mayBeLost reports whether a gap in the metrics of an entity lies within the period, and another service has it too. That
// happens when a Collector or Triflow restarts.
func (c *comparison) mayBeLost(a *activity, gap summary.Range, usualMillis int64) bool {
	if gap.Start <= c.Period.Start+sliceTime.Milliseconds() || gap.End >= min(c.Period.End, c.Settled) {
		return false
	}

	for _, s := range c.Senders {
		if s.Signal != entity.Metrics || s.Service.ID() == a.service {
			continue
		}

		for i := 2; i < len(s.Windows); i++ {
			interval, other := s.Windows[i-1]-s.Windows[i-2], summary.Range{Start: s.Windows[i-1], End: s.Windows[i]}

			// Two senders export at different times within their intervals.
			tolerance := max(interval, usualMillis)
			isSame := max(other.Start-gap.Start, gap.Start-other.Start, other.End-gap.End, gap.End-other.End) <= tolerance

			if isSame && other.End-other.Start > interval+eventtime.Step.Milliseconds() {
				return true
			}
		}
	}

	return false
}

func formatGap(gap summary.Range, usualMillis int64) string {
	return fmt.Sprintf(" for %v (longest pause before: %s)", gap.Duration(), formatMillis(usualMillis))
}

func (f *Fact) setSilence(gap summary.Range, usualMillis int64, weight float64) {
	f.Onset = gap.Start
	f.Figure.Value = gap.Duration().Seconds()
	f.Baseline.Value = float64(usualMillis) / 1000
	f.weight = weight
}

// longestGaps returns the longest gap between windows that reaches into the period, and the length of the longest
// gap in the baseline. That length is 0 if the baseline has too few gaps. It sorts windows.
func (c *comparison) longestGaps(windows []int64) (longest summary.Range, usualMillis int64) {
	slices.Sort(windows)

	end := min(c.Period.End, c.Settled)
	usualGaps := 0

	for i, start := range windows {
		gap := summary.Range{Start: start, End: end}
		if i+1 < len(windows) {
			gap.End = min(end, windows[i+1])
		}

		isUsual := slices.ContainsFunc(c.Baseline, func(r summary.Range) bool { return r.Start <= gap.Start && gap.End <= r.End })
		isCurrent := gap.End > c.Period.Start+sliceTime.Milliseconds() && gap.Start > c.Period.Start-ChangeLookback.Milliseconds()

		switch {
		case gap.End <= gap.Start:
		case isUsual:
			usualMillis = max(usualMillis, gap.End-gap.Start)
			usualGaps++
		case isCurrent && gap.Duration() > longest.Duration():
			longest = gap
		}
	}

	if usualGaps < 2 {
		return longest, 0
	}

	return longest, usualMillis
}

// reportChanges lists the changes in and shortly before the period.
func (c *comparison) reportChanges() {
	recent := summary.Range{Start: c.Period.Start - ChangeLookback.Milliseconds(), End: c.Period.End}

	for _, change := range c.Changes {
		if !recent.Contains(change.Time) {
			continue
		}

		if entities := c.entitiesOf(change); len(entities) > 0 || c.inScope == nil {
			c.add(&Fact{
				Kind: KindChange, Text: fmt.Sprintf("%s (%s).", strings.TrimSuffix(summary.Shorten(change.Text, maxQuoteBytes), "."), c.when(change.Time)),
				Notable: c.Period.Contains(change.Time), Entities: entities, Onset: change.Time, weight: weightChange * c.recency(change.Time),
			})
		}
	}
}

func (c *comparison) entitiesOf(change Change) (found []*identity.Entity) {
	for _, name := range change.Names {
		for _, e := range c.table.FindWorkload(name, change.Namespace) {
			if c.includes(e) && !slices.Contains(found, e) {
				found = append(found, e)
			}
		}
	}

	return found
}
