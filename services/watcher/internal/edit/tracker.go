package edit

import (
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

const (
	// maxPendingBytes limits the estimated size of the edits that have yet to take effect, and maxPendingPerObject their
	// number for one object. The oldest are forgotten first.
	maxPendingBytes     = 8 << 20
	maxPendingPerObject = 8
	// startInterval is the shortest time between two reports of the starts of one workload.
	startInterval = time.Minute
	// revertLifetime is the time for which a revert is remembered. It exceeds the intervals of reconcilers.
	revertLifetime = 24 * time.Hour
	maxReverts     = 256
)

// pending is an edit that takes effect in the containers that start after it.
type pending struct {
	kube.Edit
	// starts has the workloads in which a container may still run without the edit, each with the last reported start
	// of one that has it.
	starts    map[kube.Object]time.Time
	sizeBytes int
}

// Tracker follows the edits of a cluster until they take effect. It is not safe for concurrent use.
type Tracker struct {
	pending      []*pending // oldest first
	forgotten    int64
	replacements replacements
	// reverts has the recent reverts, and additions the recent edits that only add fields, oldest first.
	reverts, additions []kube.Edit
	// starts has the last known start of each workload that reads Secrets. It is nil before the first update.
	starts map[kube.Object]time.Time
}

// Forgotten returns the number of edits that were dropped for lack of room before they took effect.
func (t *Tracker) Forgotten() int64 { return t.forgotten }

// Observe returns the edits to report for a change from before to after, one of which may be nil. state does not have
// that change yet.
func (t *Tracker) Observe(state *cluster.State, before, after *object.Object, now time.Time) []kube.Edit {
	e, ok := Find(state, before, after, now)
	if !ok {
		return nil
	}

	// An immutable field can be changed only by deleting the object and creating it again.
	if replaced := t.replacements.lastDeleted(e.Object); replaced != nil && e.Operation == kube.Created {
		compareWithPredecessor(&e, replaced, after)
	}

	e.UndoneRevert = t.undoneRevert(e)
	t.replacements.observe(e, before, after)
	t.remember(e)

	if len(e.Targets) == 0 {
		return nil
	}
	return []kube.Edit{e}
}

// undoneRevert returns the time of the revert that e changes back, or zero. It remembers e if that is a revert.
func (t *Tracker) undoneRevert(e kube.Edit) (undone time.Time) {
	take := func(edits []kube.Edit) (rest []kube.Edit, at time.Time) {
		for _, earlier := range edits {
			if earlier.Object == e.Object && changesBack(e, earlier) {
				at = earlier.Time
			} else if e.Time.Sub(earlier.Time) <= revertLifetime {
				rest = append(rest, earlier)
			}
		}
		return rest[max(0, len(rest)-maxReverts):], at
	}

	if e.Operation != kube.Updated {
		return undone
	}

	var added time.Time
	t.reverts, undone = take(t.reverts)
	t.additions, added = take(t.additions)

	// A revert that only removes fields leaves no entry in managedFields.
	isRevert := e.Manager == kube.RemediationManager || e.Manager == "" && !added.IsZero()
	replacesValue := slices.ContainsFunc(e.Settings(), func(f kube.FieldChange) bool { return f.Before != "" })

	switch {
	case isRevert && undone.IsZero():
		t.reverts = append(t.reverts, e)
	case isRevert: // a plan has undone its own step
		return time.Time{}
	case !replacesValue && len(e.Settings()) > 0:
		t.additions = append(t.additions, e)
	}
	return undone
}

// changesBack reports whether e restores each setting that an earlier edit has changed. A release that corrects one of
// them does not.
func changesBack(e, earlier kube.Edit) bool {
	settings := earlier.Settings()

	for _, f := range settings {
		if !slices.ContainsFunc(e.Fields, func(later kube.FieldChange) bool { return isInverse(later, f) }) {
			return false
		}
	}
	return len(settings) > 0
}

// isInverse reports whether a change restores the value that an earlier one replaced.
func isInverse(later, earlier kube.FieldChange) bool {
	switch {
	case later.Path != earlier.Path:
		return false
	case earlier.Line == 0:
		return later.After == earlier.Before
	}

	// A deletion of lines includes an adjacent one, and the insertion that undoes it does not.
	restored, replaced := without(later.After, later.Before), without(earlier.Before, earlier.After)
	return restored == replaced && without(later.Before, later.After) == without(earlier.After, earlier.Before)
}

// without returns the lines of a text that another one does not have.
func without(text, other string) string {
	others := slices.Collect(strings.Lines(other))

	var rest strings.Builder
	for line := range strings.Lines(text) {
		if !slices.Contains(others, line) {
			rest.WriteString(line)
		}
	}
	return rest.String()
}

// remember adds e to the pending edits if it may take effect later.
func (t *Tracker) remember(e kube.Edit) {
	const overheadBytes = 512

	kind := e.Object.Kind
	isAdmission := kube.IsAdmission(kind) || kind == object.KindStorageClass
	changesPods := e.ChangesTemplate() || kind == object.KindCronJob && e.Operation != kube.Deleted

	// A process may read a mounted file only once, too.
	mayWait := isAdmission || changesPods || kind == object.KindConfigMap && e.Operation != kube.Created
	if !mayWait || len(e.Targets) == 0 && !isUntargeted(kind) {
		return
	}

	p := &pending{Edit: e, starts: map[kube.Object]time.Time{}, sizeBytes: overheadBytes * (1 + len(e.Targets))}
	for _, target := range e.Targets {
		p.starts[target.Object] = time.Time{}
		p.sizeBytes += overheadBytes * len(target.Dependencies)
	}

	for _, f := range e.Fields {
		p.sizeBytes += len(f.Path) + len(f.Before) + len(f.After)
	}

	if r := e.Revert; r != nil {
		p.sizeBytes += len(r.Patch) + len(r.Manifest)
	}

	t.pending = append(t.pending, p)
	t.limitPending(e.Object)
}

func (t *Tracker) limitPending(edited kube.Object) {
	var kept []*pending
	var sizeBytes, count int

	for _, p := range slices.Backward(t.pending) {
		if p.Object == edited {
			count++
		}

		isExcess := p.Object == edited && count > maxPendingPerObject
		if isExcess || sizeBytes+p.sizeBytes > maxPendingBytes {
			t.forgotten++
			continue
		}

		sizeBytes += p.sizeBytes
		kept = append(kept, p)
	}

	slices.Reverse(kept)
	t.pending = kept
}

// Update returns the edits that have become known or have taken effect since the last call, and the restarts of the
// workloads that read Secrets. The first call must follow the first list of all objects.
func (t *Tracker) Update(state *cluster.State, now time.Time) []kube.Edit {
	if t.starts == nil {
		t.rememberUnseen(state)
	}

	edits := t.replacements.take(state, now)
	for _, e := range edits {
		t.remember(e)
	}

	for _, p := range t.pending {
		if started := p.takeStarts(state); len(started) > 0 {
			edits = append(edits, p.repeat(started, now))
		}
	}

	t.pending = slices.DeleteFunc(t.pending, func(p *pending) bool { return len(p.starts) == 0 && !isUntargeted(p.Object.Kind) })
	return append(edits, t.restarts(state, now)...)
}

// rememberUnseen adds the edits of ConfigMaps that precede the watcher, and that a running container has not read.
// Their previous values are unknown, and their fields are all that their manager owns.
func (t *Tracker) rememberUnseen(state *cluster.State) {
	for _, o := range state.List(cluster.Scope{Kind: object.KindConfigMap}) {
		write := o.LastWrite()
		if !write.Time.After(o.Created) {
			continue
		}

		var fields []kube.FieldChange
		for _, f := range diff(nil, o) {
			if slices.Contains(o.LastKeys, strings.TrimPrefix(f.Path, "data.")) {
				fields = append(fields, kube.FieldChange{Path: f.Path, Before: kube.UnknownValue, After: f.After, Redacted: true})
			}
		}

		n := state.Namespace(o.Namespace)
		e := kube.Edit{Time: write.Time, Object: o.Object, Operation: kube.Updated, Manager: write.Name}
		setFields(&e, fields)
		setOrigin(&e, state, o, o)

		for _, target := range configMapTargets(n, o, fields, true) {
			if progressOf(e, n.Workload(target.Object)).hasOld {
				e.Targets = append(e.Targets, target)
			}
		}

		if len(fields) > 0 {
			t.remember(e)
		}
	}
}

// progress tells how far an edit has taken effect in a workload.
type progress struct {
	// lastStart is that of a container with the edit, or zero.
	lastStart time.Time
	// hasOld is true if a container runs without the edit.
	hasOld bool
}

// progressOf returns the progress of e in w. A restarted container reads ConfigMaps again. Other edits need a new pod.
func progressOf(e kube.Edit, w *cluster.Workload) (p progress) {
	edited := e.Time.Truncate(time.Second) // the resolution of the API

	for _, pod := range w.Pods {
		if e.Object.Kind != object.KindConfigMap && pod.Created.Before(edited) {
			p.hasOld = p.hasOld || !pod.Pod.Finished()
			continue
		}

		p.hasOld = p.hasOld || pod.Pod.RunsSince(edited)
		if start := pod.Pod.LastStart(); !start.Before(edited) && start.After(p.lastStart) {
			p.lastStart = start
		}
	}
	return p
}

// takeStarts returns the targets in which a container has started with p since the last report. It forgets those in
// which all containers have it.
func (p *pending) takeStarts(state *cluster.State) (started []kube.Target) {
	for _, target := range p.Targets {
		reported, isPending := p.starts[target.Object]
		if !isPending {
			continue
		}

		w := state.Namespace(target.Namespace).Workload(target.Object)
		if w == nil {
			delete(p.starts, target.Object)
			continue
		}

		current := progressOf(p.Edit, w)
		if current.lastStart.IsZero() {
			continue
		}

		if current.lastStart.Sub(reported) >= startInterval {
			target.Started = current.lastStart
			started = append(started, target)
			p.starts[target.Object] = current.lastStart
		}

		if !current.hasOld {
			delete(p.starts, target.Object)
		}
	}
	return started
}

func (p *pending) repeat(targets []kube.Target, now time.Time) kube.Edit {
	e := p.Edit
	e.Repeated = now
	e.Targets = targets
	return e
}

// restarts returns a report for each workload that reads Secrets and has a new container.
func (t *Tracker) restarts(state *cluster.State, now time.Time) (edits []kube.Edit) {
	starts := map[kube.Object]time.Time{}

	for _, n := range state.Namespaces() {
		for _, w := range n.Workloads() {
			pod := lastStarted(w)
			if pod == nil {
				if known, ok := t.starts[w.Object]; ok {
					starts[w.Object] = known
				}
				continue
			}

			start := pod.Pod.LastStart()
			reported, isKnown := t.starts[w.Object]

			if isKnown && (!start.After(reported) || now.Sub(reported) < startInterval) {
				starts[w.Object] = reported
				continue
			}

			starts[w.Object] = start

			if secrets := pod.Spec.Referenced(object.KindSecret); isKnown && len(secrets) > 0 {
				targets := n.Targets([]*cluster.Workload{w})
				targets[0].Started = start
				targets[0].Secrets = secrets[:min(len(secrets), kube.MaxTargets)]
				edits = append(edits, kube.Edit{Time: start, Object: w.Object, Operation: kube.Restarted, Targets: targets})
			}
		}
	}

	t.starts = starts
	return edits
}

// lastStarted returns the pod of w in which a container has started last, or nil.
func lastStarted(w *cluster.Workload) (last *object.Object) {
	var latest time.Time
	for _, pod := range w.Pods {
		if start := pod.Pod.LastStart(); start.After(latest) {
			last = pod
			latest = start
		}
	}
	return last
}

// Concerning returns the edits of the objects of a new problem with which no container of its workloads has started.
func (t *Tracker) Concerning(state *cluster.State, problem kube.Problem, now time.Time) (edits []kube.Edit) {
	for _, p := range t.pending {
		if p.Object != problem.Object && !slices.Contains(problem.Related, p.Object) {
			continue
		}

		var targets []kube.Target
		for _, target := range problem.Targets {
			if w := state.Namespace(target.Namespace).Workload(target.Object); w != nil && progressOf(p.Edit, w).lastStart.IsZero() {
				target.AtStart = !p.ChangesTemplate()
				targets = append(targets, target)
			}
		}

		if len(targets) > 0 {
			edits = append(edits, p.repeat(targets, now))
		}
	}
	return edits
}
