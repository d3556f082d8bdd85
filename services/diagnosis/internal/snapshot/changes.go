package snapshot

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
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

func (s *Series) processKey() processKey {
	return processKey{s.Entity, s.Instance, s.resource.Version, s.resource.ContainerID}
}

// process is one run of an instance.
type process struct {
	processKey
	commit string
	items  []*Series
	seen   evidence.Range
	// started and stopped report whether the ends of seen are events rather than limits of the data.
	started, stopped bool
	replaced         bool
}

// setTemplateVersions uses the pod template hash as the version of services that report none and have
// pods of several templates.
func setTemplateVersions(all []Series) {
	versioned, differs := map[string]bool{}, map[string]bool{}
	first, hashes := map[string]string{}, map[[2]string]string{}
	for i := range all {
		s := &all[i]
		versioned[s.Entity] = versioned[s.Entity] || s.resource.Version != ""
		if k := [2]string{s.Entity, s.Instance}; s.Signal == evidence.Items && s.Instance != "" && hashes[k] == "" {
			hashes[k] = entity.TemplateHash(cmp.Or(s.resource.Pod, s.Instance))
			first[s.Entity] = cmp.Or(first[s.Entity], hashes[k])
			differs[s.Entity] = differs[s.Entity] || hashes[k] != "" && hashes[k] != first[s.Entity]
		}
	}
	for i := range all {
		if s := &all[i]; differs[s.Entity] && !versioned[s.Entity] {
			s.resource.Version = hashes[[2]string{s.Entity, s.Instance}]
		}
	}
}

// changes returns the changes that resources and Kubernetes events show, sorted by time.
func changes(in *Input, entities *directory) []evidence.Change {
	out := eventChanges(in, entities)
	for _, group := range processes(in) {
		out = append(out, processChanges(group)...)
		out = append(out, redeploys(group)...)
	}
	slices.SortFunc(out, func(a, b evidence.Change) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), slices.Compare(
			[]string{a.Entity, a.Instance, string(a.Kind), a.Reason, a.Description},
			[]string{b.Entity, b.Instance, string(b.Kind), b.Reason, b.Description}))
	})
	return slices.Compact(out)
}

// processes returns the processes of each entity, sorted by start.
func processes(in *Input) map[string][]*process {
	windows := map[evidence.Source][]evidence.Time{}
	for _, source := range []evidence.Source{evidence.Spans, evidence.Metrics, evidence.Logs} {
		windows[source] = slices.DeleteFunc(in.ActiveWindows(source), func(t evidence.Time) bool { return t > in.Complete })
	}
	byKey, byEntity := map[processKey]*process{}, map[string][]*process{}
	for i := range in.Series {
		s := &in.Series[i]
		if s.Signal != evidence.Items {
			continue
		}
		key, seen := s.processKey(), s.extent()
		p := byKey[key]
		if p == nil {
			p = &process{processKey: key, seen: seen}
			byKey[key] = p
			byEntity[s.Entity] = append(byEntity[s.Entity], p)
		}
		p.seen = evidence.Range{Start: min(p.seen.Start, seen.Start), End: max(p.seen.End, seen.End)}
		p.items = append(p.items, s)
		p.commit = cmp.Or(p.commit, s.resource.Commit)
	}
	for _, p := range byKey {
		for _, s := range p.items {
			p.observe(s, windows[s.Source])
		}
	}
	for _, group := range byEntity {
		slices.SortStableFunc(group, func(a, b *process) int { return cmp.Compare(a.seen.Start, b.seen.Start) })
	}
	return byEntity
}

// observe sets started or stopped if one of the process's Items series is absent while its source
// has data. A gap in all data shows neither.
func (p *process) observe(items *Series, windows []evidence.Time) {
	pause := eventtime.Step
	for i := 1; i < len(items.Times); i++ {
		pause = max(pause, items.Times[i].Sub(items.Times[i-1]))
	}
	absence := max(minAbsence, absenceFactor*pause)
	hasData := func(from evidence.Time) bool {
		i, _ := slices.BinarySearch(windows, from)
		return i < len(windows) && windows[i] <= from.Add(maxDowntime)
	}
	p.started = p.started || hasData(p.seen.Start.Add(-absence-maxDowntime))
	// A single point does not show how often the process reports.
	p.stopped = p.stopped || len(items.Times) > 1 && hasData(p.seen.End.Add(absence))
}

// processChanges returns the changes of one entity. The first telemetry of an entity is not a
// change. Neither is the end of an instance, because resources do not distinguish scaling in from a
// crash; Instance.Seen shows it.
func processChanges(group []*process) (out []evidence.Change) {
	for i, p := range group {
		earlier := slices.DeleteFunc(slices.Clone(group[:i]), func(o *process) bool { return p.seen.Start.Sub(o.seen.Start) < minAbsence })
		if p.started && len(earlier) > 0 {
			if change, ok := p.startChange(earlier, group[:i]); ok {
				out = append(out, change)
			}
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
	previous := previousVersion(old, preceding)
	if old == nil && previous == p.version {
		previous = p.outgoingVersion(preceding)
	}
	switch {
	case p.version != "" && previous != "" && previous != p.version:
		change = deploy(p.seen.Start, p, previous)
	case p.instance == "":
		return change, false
	case old != nil && old.instance == p.instance:
		change.Kind, change.Description = evidence.Restart, fmt.Sprintf("Instance %s restarted", p.instance)
	case old != nil:
		change.Kind, change.Description = evidence.Restart, fmt.Sprintf("Instance %s replaced %s", p.instance, old.instance)
	case slices.ContainsFunc(preceding, func(o *process) bool { return o.instance == p.instance }):
		return change, false // another container or signal of a running instance
	default:
		change.Kind, change.Description = evidence.Scale, fmt.Sprintf("Instance %s was added", p.instance)
	}
	return change, true
}

// predecessor returns the process that stopped closest to the start of p and has no other successor,
// or nil.
func (p *process) predecessor(candidates []*process) (closest *process) {
	downtime := func(o *process) time.Duration { return p.seen.Start.Sub(o.seen.End) }
	for _, o := range candidates {
		d := downtime(o)
		if o.stopped && !o.replaced && d >= -maxOverlap && d <= maxDowntime && (closest == nil || d.Abs() < downtime(closest).Abs()) {
			closest = o
		}
	}
	return closest
}

// previousVersion returns the version of the predecessor, which may be nil, or else the last version
// to start.
func previousVersion(predecessor *process, preceding []*process) (version string) {
	if predecessor != nil && predecessor.version != "" {
		return predecessor.version
	}
	for _, o := range preceding {
		version = cmp.Or(o.version, version)
	}
	return version
}

// outgoingVersion returns the version that a rollout of p's version is replacing, or "". The instance
// that p replaces is known only some time after it has stopped.
func (p *process) outgoingVersion(preceding []*process) string {
	first := slices.IndexFunc(preceding, func(o *process) bool { return o.version == p.version })
	running := slices.ContainsFunc(preceding, func(o *process) bool { return o.instance == p.instance && o.version == p.version })
	if first < 0 || running || !preceding[first].started || p.seen.Start.Sub(preceding[first].seen.Start) > maxRollout {
		return ""
	}
	for _, o := range slices.Backward(preceding[:first]) {
		if o.version != "" && !o.replaced && p.seen.Start.Sub(o.seen.End) <= maxDowntime {
			return o.version
		}
	}
	return ""
}

// redeploys returns the deploys in which an instance went back to an earlier version. They resume a
// known process instead of starting one.
func redeploys(group []*process) (out []evidence.Change) {
	for _, p := range group {
		others := slices.DeleteFunc(slices.Clone(group), func(o *process) bool {
			return o.instance != p.instance || o.version == p.version || o.version == "" || p.version == ""
		})
		if len(others) == 0 {
			continue
		}
		for _, pause := range p.pauses() {
			if i := slices.IndexFunc(others, func(o *process) bool { return o.ranOnlyDuring(pause) }); i >= 0 {
				out = append(out, deploy(pause.End.Add(-eventtime.Step), p, others[i].version))
			}
		}
	}
	return out
}

// windows returns the sorted ends of the windows in which p has telemetry.
func (p *process) windows() (times []evidence.Time) {
	for _, s := range p.items {
		times = evidence.Union(times, s.Times)
	}
	return times
}

// pauses returns the unusually long ranges between two windows of p.
func (p *process) pauses() (pauses []evidence.Range) {
	times := p.windows()
	absence := max(minAbsence, absenceFactor*baseline.Interval(times))
	for i := 1; i < len(times); i++ {
		if times[i].Sub(times[i-1]) > absence {
			pauses = append(pauses, evidence.Range{Start: times[i-1], End: times[i]})
		}
	}
	return pauses
}

// ranOnlyDuring reports whether p started and stopped within a pause of another process. Versions that
// run side by side do not.
func (p *process) ranOnlyDuring(pause evidence.Range) bool {
	start := p.seen.Start.Add(eventtime.Step)
	for _, own := range append(p.pauses(), evidence.Range{Start: p.seen.End}) {
		if start > pause.Start.Add(-minAbsence) && start < own.Start && pause.Contains(own.Start) {
			return true
		}
		start = own.End
	}
	return false
}

func deploy(at evidence.Time, p *process, previous string) evidence.Change {
	return evidence.Change{
		Time: at, Kind: evidence.Deploy, Entity: p.entity, Instance: p.instance, Version: p.version, Previous: previous,
		Description: fmt.Sprintf("Version changed from %s to %s", previous, p.version), URL: p.commit,
	}
}
