package scene

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	// A process has started or stopped if its signal has data for at least minAbsence, and for
	// absenceFactor times the longest pause of the process, before or after it.
	minAbsence    = 15 * time.Second
	absenceFactor = 2
	// maxOverlap is how long a replaced process may run beside its successor. It is twice the default
	// termination grace period of Kubernetes.
	maxOverlap = time.Minute
	// maxDowntime is how long a replacement may take. It is the longest restart backoff of Kubernetes.
	maxDowntime = 5 * time.Minute
	// maxRollout is how long a rollout may take. It is the default progress deadline of Kubernetes.
	maxRollout = 10 * time.Minute
)

type processKey struct{ entity, instance, version, containerID string }

func (s *Sender) processKey() processKey {
	return processKey{s.Entity, s.Instance, s.Version, s.ContainerID}
}

// activity has the sorted ends of the windows in which a source has data of a process. It is not empty.
type activity struct {
	source evidence.Source
	times  []evidence.Time
}

// process is one run of an instance. Several runs have the same key if an instance returns to a version.
type process struct {
	processKey
	commit string
	items  []activity
	seen   evidence.Range
	// interruptedBy is the version that ran since the previous process with the same key, if there is one.
	interruptedBy string
	// started and stopped report whether the ends of seen are events rather than limits of the data.
	started, stopped bool
	replaced         bool
}

// changes returns the changes that resources and Kubernetes events show, sorted by time.
func changes(in *Input, entities *Directory) []evidence.Change {
	out := eventChanges(in, entities)
	for _, group := range processes(in) {
		out = append(out, processChanges(group)...)
	}
	slices.SortFunc(out, compareChanges)
	return slices.Compact(out)
}

// compareChanges orders changes by time, entity, instance, kind, reason and description.
func compareChanges(a, b evidence.Change) int {
	if c := cmp.Compare(a.Time, b.Time); c != 0 {
		return c
	}
	return slices.Compare(
		[]string{a.Entity, a.Instance, string(a.Kind), a.Reason, a.Description},
		[]string{b.Entity, b.Instance, string(b.Kind), b.Reason, b.Description})
}

// processes returns the processes of each entity, sorted by start.
func processes(in *Input) map[string][]*process {
	windows := map[evidence.Source][]evidence.Time{}
	for _, source := range []evidence.Source{evidence.Spans, evidence.Metrics, evidence.Logs} {
		windows[source] = slices.DeleteFunc(in.activeWindows(source), func(t evidence.Time) bool { return t > in.Complete })
	}

	byKey, byEntity := map[processKey]*process{}, map[string][]*process{}
	for i := range in.Senders {
		s := &in.Senders[i]
		key := s.processKey()
		seen := s.extent()
		p := byKey[key]
		if p == nil {
			p = &process{processKey: key, seen: seen}
			byKey[key] = p
			byEntity[s.Entity] = append(byEntity[s.Entity], p)
		}

		p.seen = evidence.Range{Start: min(p.seen.Start, seen.Start), End: max(p.seen.End, seen.End)}
		p.items = append(p.items, activity{s.Source, s.Times})
		if p.commit == "" {
			p.commit = s.Commit
		}
	}

	for id, group := range byEntity {
		group = splitRuns(group)
		for _, p := range group {
			for _, a := range p.items {
				p.observe(a.times, windows[a.source])
			}
		}

		slices.SortStableFunc(group, func(a, b *process) int { return cmp.Compare(a.seen.Start, b.seen.Start) })
		byEntity[id] = group
	}
	return byEntity
}

// observe sets started or stopped if one of the process's Items series is absent while its source
// has data. A gap in all data shows neither.
func (p *process) observe(times, windows []evidence.Time) {
	absence := max(minAbsence, absenceFactor*longestPause(times, windows))
	hasData := func(from evidence.Time) bool {
		i, _ := slices.BinarySearch(windows, from)
		return i < len(windows) && windows[i] <= from.Add(maxDowntime)
	}

	p.started = p.started || hasData(p.seen.Start.Add(-absence-maxDowntime))
	// A single point does not show how often the process reports.
	if len(times) > 1 && hasData(p.seen.End.Add(absence)) {
		p.stopped = true
	}
}

// longestPause returns the longest time between two windows of a process. It omits one gap in all data of the source,
// as after a stalled pipeline, if enough other windows show how often the process reports.
func longestPause(times, windows []evidence.Time) time.Duration {
	const minWindows = 10

	longest, second := eventtime.Step, eventtime.Step
	isShared := false

	for i := 1; i < len(times); i++ {
		pause := times[i].Sub(times[i-1])
		second = max(second, min(longest, pause))

		if pause > longest {
			// The senders stop and resume up to a window apart.
			from, _ := slices.BinarySearch(windows, times[i-1].Add(2*eventtime.Step))
			to, _ := slices.BinarySearch(windows, times[i].Add(-eventtime.Step))

			longest = pause
			isShared = pause > minAbsence && from >= to
		}
	}

	if isShared && len(times) >= minWindows {
		return second
	}
	return longest
}

// processChanges returns the changes of one entity. The first telemetry of an entity is not a
// change. Neither is the end of an instance, because resources do not distinguish scaling in from a
// crash; Instance.Seen shows it.
func processChanges(group []*process) (out []evidence.Change) {
	for i, p := range group {
		if !p.started {
			continue
		}

		var established []*process
		for _, o := range group[:i] {
			if p.seen.Start.Sub(o.seen.Start) >= minAbsence {
				established = append(established, o)
			}
		}
		if len(established) == 0 {
			continue
		}

		if change, ok := p.startChange(established, group[:i]); ok {
			out = append(out, change)
		}
	}
	return out
}

// startChange classifies the start of p. established and preceding list the processes that started
// well before it and at any time before it.
func (p *process) startChange(established, preceding []*process) (evidence.Change, bool) {
	change := evidence.Change{Time: p.seen.Start, Entity: p.entity, Instance: p.instance}
	old := p.predecessor(established)
	if old != nil {
		old.replaced = true
	}

	previous := p.previousVersion(old, preceding)
	if p.interruptedBy != "" {
		previous = p.interruptedBy
	} else if old == nil && previous == p.version {
		previous = p.outgoingVersion(preceding)
	}

	switch {
	case p.version != "" && previous != "" && previous != p.version:
		change = deploy(p.seen.Start, p, previous)
		change.CompareURL = entity.CompareURL(commitOf(previous, preceding), p.commit)
	case p.instance == "":
		return change, false
	case old != nil && old.instance == p.instance:
		change.Kind, change.Description = evidence.Restart, fmt.Sprintf("Instance %s restarted", p.instance)
	case old != nil:
		change.Kind, change.Description = evidence.Restart, fmt.Sprintf("Instance %s replaced %s", p.instance, old.instance)
	case hasInstance(preceding, p.instance):
		return change, false // another container or signal of a running instance
	default:
		change.Kind, change.Description = evidence.Scale, fmt.Sprintf("Instance %s was added", p.instance)
	}
	return change, true
}

// commitOf returns the commit of the last of some processes that has a version, or "".
func commitOf(version string, processes []*process) string {
	for _, p := range slices.Backward(processes) {
		if p.version == version {
			return p.commit
		}
	}
	return ""
}

// hasInstance reports whether any of the processes belongs to the given instance.
func hasInstance(processes []*process, instance string) bool {
	for _, p := range processes {
		if p.instance == instance {
			return true
		}
	}
	return false
}

// predecessor returns the process that stopped closest to the start of p and has no other successor,
// or nil.
func (p *process) predecessor(candidates []*process) (closest *process) {
	downtime := func(o *process) time.Duration { return p.seen.Start.Sub(o.seen.End) }
	for _, o := range candidates {
		if !o.stopped || o.replaced {
			continue
		}

		d := downtime(o)
		if d < -maxOverlap || d > maxDowntime {
			continue
		}
		if closest == nil || d.Abs() < downtime(closest).Abs() {
			closest = o
		}
	}
	return closest
}

// previousVersion returns the version of the predecessor, which may be nil, or else the last version
// to start that was not withdrawn.
func (p *process) previousVersion(predecessor *process, preceding []*process) string {
	if predecessor != nil && predecessor.version != "" {
		return predecessor.version
	}

	for _, o := range slices.Backward(preceding) {
		if o.version == "" {
			continue
		}
		if o.version == p.version || !o.wasWithdrawn(p.seen.Start, preceding) {
			return o.version
		}
	}
	return ""
}

// wasWithdrawn reports whether p had stopped by the given time while another version kept running, as
// an aborted canary does.
func (p *process) wasWithdrawn(at evidence.Time, others []*process) bool {
	if !p.stopped {
		return false
	}

	for _, o := range others {
		isOtherVersion := o.version != "" && o.version != p.version
		if isOtherVersion && min(o.seen.End, at).Sub(p.seen.End) > maxOverlap {
			return true
		}
	}
	return false
}

// outgoingVersion returns the version that a rollout of p's version is replacing, or "". The instance
// that p replaces is known only some time after it has stopped.
func (p *process) outgoingVersion(preceding []*process) string {
	first := -1 // the first process with the version of p
	for i, o := range preceding {
		if o.version != p.version {
			continue
		}
		if o.instance == p.instance { // the instance already runs this version
			return ""
		}
		if first < 0 {
			first = i
		}
	}
	if first < 0 || !preceding[first].started || p.seen.Start.Sub(preceding[first].seen.Start) > maxRollout {
		return ""
	}

	for _, o := range slices.Backward(preceding[:first]) {
		awaitsSuccessor := !o.replaced && p.seen.Start.Sub(o.seen.End) <= maxDowntime
		if o.version != "" && awaitsSuccessor && !o.wasWithdrawn(preceding[first].seen.Start, preceding) {
			return o.version
		}
	}
	return ""
}

func deploy(at evidence.Time, p *process, previous string) evidence.Change {
	return evidence.Change{
		Time: at, Kind: evidence.Deploy, Entity: p.entity, Instance: p.instance, Version: p.version, Previous: previous,
		Description: fmt.Sprintf("Version changed from %s to %s", previous, p.version), URL: p.commit,
	}
}

// Instance identifies an instance of an entity.
type Instance struct{ Entity, ID string }

// TemplateVersions returns the pod template hash of each instance of the services that report no version and have pods of
// several templates.
func TemplateVersions(senders []Sender) map[Instance]string {
	versioned, differs := map[string]bool{}, map[string]bool{}
	first, hashes := map[string]string{}, map[Instance]string{}

	for i := range senders {
		s := &senders[i]
		versioned[s.Entity] = versioned[s.Entity] || s.Version != ""

		key := Instance{s.Entity, s.Instance}
		if s.Instance == "" || hashes[key] != "" {
			continue
		}

		hash := entity.TemplateHash(cmp.Or(s.Pod, s.Instance))
		hashes[key] = hash
		first[s.Entity] = cmp.Or(first[s.Entity], hash)
		differs[s.Entity] = differs[s.Entity] || hash != "" && hash != first[s.Entity]
	}

	maps.DeleteFunc(hashes, func(key Instance, _ string) bool { return !differs[key.Entity] || versioned[key.Entity] })

	return hashes
}
