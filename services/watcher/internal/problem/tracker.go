// Package problem finds the defects of Kubernetes objects, and decides when to report them.
package problem

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// Interval is the expected time between calls of Tracker.Update.
const Interval = time.Second

// The times for which a defect must last to be established.
const (
	// definiteDelay covers objects that are applied together but in the wrong order.
	definiteDelay = 20 * time.Second
	// schedulingDelay lets an autoscaler, which scans every 10 s, announce a node.
	schedulingDelay = 30 * time.Second
	registryDelay   = 2 * time.Minute
	nodeDelay       = 3 * time.Minute
	capacityDelay   = 10 * time.Minute
	never           = time.Duration(1<<63 - 1)
)

// The times for which a problem must be absent to be resolved. They bridge the gap between two pods.
const resolveDelay, restartResolveDelay = 3 * time.Second, 15 * time.Second

type identity struct {
	reason kube.Reason
	object kube.Object
	field  string
}

// finding is a sign of a problem in one evaluation.
type finding struct {
	kube.Problem
	// delay is the time for which the finding must persist to establish the problem.
	delay time.Duration
	// basis has the kinds without which the problem can be neither found nor resolved.
	basis []string
}

type tracked struct {
	finding
	seen, reported time.Time
	// waiting is when the finding first had its current delay.
	waiting time.Time
	// changed is when the problem appeared or changed last.
	changed time.Time
}

// Tracker follows the problems of a cluster over time. It is not safe for concurrent use.
type Tracker struct {
	open   map[identity]*tracked
	memory memory
}

// memory has the facts that earlier evaluations observed. Each evaluation copies those that still
// concern an object.
type memory struct {
	routes       map[routeKey]route
	slowestStart map[kube.Object]time.Duration
	// attempts has the latest rejected attempt to create a pod, by controller.
	attempts map[kube.Object]attempt
}

// NewTracker returns a Tracker without problems.
func NewTracker() *Tracker { return &Tracker{open: map[identity]*tracked{}} }

// Update evaluates the cluster, and returns the problems that have appeared, changed or ended, or are
// due to be repeated. A problem whose objects are not current is neither repeated nor resolved.
func (t *Tracker) Update(state *cluster.State, now time.Time) (reports []kube.Problem) {
	found := map[identity]*finding{}
	next := memory{routes: map[routeKey]route{}, slowestStart: map[kube.Object]time.Duration{}, attempts: map[kube.Object]attempt{}}
	for _, n := range state.Namespaces() {
		e := evaluation{state: state, ns: n, now: now, before: t.memory, after: next, found: found}
		e.run()
	}

	t.memory = next
	for id, f := range found {
		// A quota that has had room again in time has caused no problem.
		isEstablished := t.open[id] != nil && t.open[id].Established
		if f.Reason == kube.ExceededQuota && f.AwaitsRetry && !isEstablished {
			delete(found, id)
			continue
		}

		if t.open[id] == nil {
			t.open[id] = &tracked{finding: *f, waiting: now, changed: now}
		}
		if p := t.open[id]; p.observe(f, now) {
			reports = append(reports, p.report(now))
		}
	}

	for id, p := range t.open {
		switch {
		case found[id] != nil:
		case !state.IsCurrent(id.object.Namespace, p.basis...):
			p.seen = now
			p.waiting = now
		case now.Sub(p.seen) >= p.resolveDelay():
			p.Resolved = true
			reports = append(reports, p.report(now))
			delete(t.open, id)
		case p.isDue(now):
			reports = append(reports, p.report(now))
		}
	}

	slices.SortFunc(reports, func(a, b kube.Problem) int {
		return cmp.Or(strings.Compare(a.Object.String(), b.Object.String()), cmp.Compare(a.Reason, b.Reason), strings.Compare(a.Field, b.Field))
	})
	return reports
}

// observe updates p, and reports whether it must be sent. A problem stays established until it ends.
func (p *tracked) observe(f *finding, now time.Time) bool {
	if f.delay != p.delay {
		p.waiting = now
	}

	previous := p.Problem
	p.finding = *f
	p.seen = now
	p.Since = earlier(previous.Since, f.Since)
	p.Established = previous.Established || now.Sub(p.waiting) >= f.delay

	hasNewState := p.Established != previous.Established || p.AwaitsRetry != previous.AwaitsRetry
	hasChanged := hasNewState || len(p.Targets) != len(previous.Targets) || !slices.Equal(p.Related, previous.Related)
	if hasChanged {
		p.changed = now
	}
	return hasChanged || p.isDue(now)
}

// IsNews reports whether a report of the last update is more than a repetition or the end of a problem.
func (t *Tracker) IsNews(report kube.Problem) bool {
	p := t.open[identity{reason: report.Reason, object: report.Object, field: report.Field}]
	return p != nil && p.changed.Equal(report.Time)
}

func (p *tracked) isDue(now time.Time) bool {
	return now.Sub(p.reported) >= kube.RepeatInterval-2*Interval
}

func (p *tracked) report(now time.Time) kube.Problem {
	p.reported = now
	p.Time = now
	return p.Problem
}

func (p *tracked) resolveDelay() time.Duration {
	if p.Reason == kube.CrashLoop || p.Reason == kube.OOMKilled {
		return restartResolveDelay
	}
	return resolveDelay
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// evaluation examines one namespace at one time.
type evaluation struct {
	state         *cluster.State
	ns            *cluster.Namespace
	now           time.Time
	before, after memory
	found         map[identity]*finding
}

func (e *evaluation) run() {
	for _, w := range e.ns.Workloads() {
		e.checkAdmission(w)
		e.checkPods(w)
	}

	for _, s := range e.ns.All(object.KindService) {
		e.checkService(s)
	}

	for _, ingress := range e.ns.All(object.KindIngress) {
		e.checkIngress(ingress)
	}

	for _, node := range e.ns.All(object.KindNode) {
		e.checkNode(node)
	}
}

func (e *evaluation) isCurrent(kinds ...string) bool { return e.state.IsCurrent(e.ns.Name, kinds...) }

func (e *evaluation) id(kind, name string) kube.Object {
	return kube.Object{Kind: kind, Namespace: e.ns.Name, Name: name}
}

// add merges f with the findings of the same problem. w is its workload, or nil if f has its targets.
func (e *evaluation) add(f finding, w *cluster.Workload) {
	if !e.isCurrent(f.basis...) {
		return
	}

	f.Message = truncate.Valid(strings.TrimSpace(f.Message), kube.MaxValueBytes)
	if f.Since.Unix() <= 0 || f.Since.After(e.now) {
		f.Since = e.now
	}

	id := identity{reason: f.Reason, object: f.Object, field: f.Field}
	merged := e.found[id]
	if merged == nil {
		merged = &f
		e.found[id] = merged
	}
	if f.delay < merged.delay {
		merged.delay = f.delay
		merged.Message = f.Message
	}

	merged.AwaitsRetry = merged.AwaitsRetry && f.AwaitsRetry
	merged.Since = earlier(merged.Since, f.Since)
	merged.Pods = union(merged.Pods, f.Pods)
	merged.Related = union(merged.Related, f.Related)

	isNewTarget := w != nil && !slices.ContainsFunc(merged.Targets, func(t kube.Target) bool { return t.Object == w.Object })
	if isNewTarget && len(merged.Targets) < kube.MaxTargets {
		merged.Targets = append(merged.Targets, e.ns.Targets([]*cluster.Workload{w})...)
	}
}

func union[T comparable](a, b []T) []T {
	for _, v := range b {
		if len(a) < kube.MaxTargets && !slices.Contains(a, v) {
			a = append(a, v)
		}
	}
	return a
}

func (e *evaluation) checkNode(node *object.Object) {
	ready := node.Node.Ready
	if ready.Status == "" || ready.IsTrue() || node.Deleting {
		return
	}

	f := finding{delay: nodeDelay, basis: []string{object.KindNode}}
	f.Problem = kube.Problem{
		Reason: kube.NodeNotReady, Object: node.Object, Since: ready.LastTransitionTime, Targets: []kube.Target{{Object: node.Object}},
		Message: fmt.Sprintf("Node %s is not ready. %s", node.Name, ready.Message),
	}

	// A node is cordoned for maintenance or removal.
	for _, t := range node.Node.Taints {
		if t.Key == "node.kubernetes.io/unschedulable" || t.Key == "ToBeDeletedByClusterAutoscaler" || t.Key == "karpenter.sh/disrupted" {
			f.delay = never
		}
	}
	e.add(f, nil)
}

// formatLabels returns labels as in "app=cart,tier=web".
func formatLabels(labels map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, key+"="+labels[key])
	}
	return strings.Join(pairs, ",")
}
