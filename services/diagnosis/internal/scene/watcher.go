package scene

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/security/redact"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// missedReports is the number of intervals without a report after which a problem is no longer known to last.
const missedReports = 4

// maxUnreported is the time for which an established problem lasts if its reports end without a resolution. The
// watcher may have stopped, or lost its access.
const maxUnreported = 10 * time.Minute

// Watched holds the reports of the Kubernetes watcher, in any order and possibly repeated.
type Watched struct {
	Edits, Problems []*evidencev1.KubernetesReport
}

// locator finds the entities of the targets of reports.
type locator struct {
	*Directory
	// clusters has the cluster of the entities whose telemetry names one.
	clusters entity.Unique[string, string]
}

func newLocator(in *Input, entities *Directory) locator {
	l := locator{Directory: entities, clusters: entity.Unique[string, string]{}}
	for i := range in.Senders {
		l.clusters.Add(in.Senders[i].Entity, in.Senders[i].Cluster)
	}
	return l
}

// find returns the entity of a target, or "" if it has none. If isFaulty is true, a workload or a node without
// telemetry becomes an entity. Otherwise such a workload only gets an ID, because it may still harm others.
func (l locator) find(t kube.Target, cluster string, isFaulty bool) string {
	id := l.known(t)
	if own := l.clusters[id]; own != "" && cluster != "" && own != cluster {
		return ""
	}

	switch {
	case id == "" && !isFaulty && t.Kind != "Node":
		return l.Resolve(workloadResource(t.Name, "", t.Namespace)).Service.ID()
	case id != "" || !isFaulty:
		return id
	case t.Kind == "Node":
		return l.addHost(t.Name)
	}
	return l.addResource(l.Resolve(workloadResource(t.Name, "", t.Namespace)))
}

// workload describes a target whose entity has an ID.
func (l locator) workload(t kube.Target, cluster, id string) evidence.Workload {
	w := evidence.Workload{
		Target:  kube.Target{Object: t.Object, Services: t.Services, Addresses: t.Addresses, Joined: t.Joined},
		Cluster: cluster, Unobserved: l.Kinds[id] == "",
	}

	for _, dependency := range t.Dependencies {
		if id := l.find(dependency, cluster, false); l.Kinds[id] != "" {
			w.Dependencies = append(w.Dependencies, id)
		}
	}
	return w
}

// known returns the entity that has the name of a target, or that callers address by one of its Services.
func (l locator) known(t kube.Target) string {
	if t.Kind == "Node" {
		if id := l.Host(t.Name); l.Kinds[id] == evidence.Host {
			return id
		}
		return ""
	}

	names := append([]string{t.Name}, t.Services...)
	for _, name := range names {
		if id := l.Resolve(workloadResource(name, "", t.Namespace)).Service.ID(); l.Kinds[id] != "" {
			return id
		}
	}

	var addresses []string
	for id, kind := range l.Kinds {
		if kind != evidence.External && kind != evidence.Database {
			continue
		}

		if dependency := entity.ParseService(id); t.HasHost(dependency.Host(), dependency.Namespace) {
			addresses = append(addresses, id)
		}
	}
	if len(addresses) != 1 {
		return ""
	}
	return addresses[0]
}

// problems returns the periods of the problems in the input, one for each entity that they concern, sorted by start.
func (l locator) problems(in *Input) (all []evidence.Problem) {
	type report struct {
		kube.Problem
		cluster string
	}

	var reports []report
	for _, r := range in.Watched.Problems {
		if p, err := kube.ParseProblem(r.GetData()); err == nil && evidence.TimeOf(p.Time) <= in.Range.End {
			reports = append(reports, report{p, r.GetCluster()})
		}
	}
	slices.SortStableFunc(reports, func(a, b report) int { return a.Time.Compare(b.Time) })

	type key struct {
		reason        kube.Reason
		object        kube.Object
		field, entity string
	}

	latest := map[key]int{}
	for _, r := range reports {
		at := evidence.TimeOf(r.Time)

		for _, t := range r.Targets {
			// The problem of a bare pod is never established. It replaces the states that the events of that pod show.
			id := l.find(t, r.cluster, r.Established || r.Reason == kube.OOMKilled || t.Kind == "Pod")
			k := key{r.Reason, r.Object, r.Field, id}

			// A problem continues across an outage of the watcher, which still knows when it began.
			i, isKnown := latest[k]
			continues := isKnown && !all[i].Resolved && (isCurrent(all[i].Range.End, at) || evidence.TimeOf(r.Since) <= all[i].Range.End)

			switch {
			case id == "", r.Resolved && !continues:
			case r.Resolved:
				all[i].Resolved = true
				all[i].Range.End = at
			case continues:
				r.Established = r.Established || all[i].Established
				all[i].Problem = r.Problem
				all[i].Range.End = at
			default:
				start := min(evidence.TimeOf(r.Since), at-1)
				if isKnown {
					start = max(start, min(all[i].Range.End, at-1))
				}

				latest[k] = len(all)
				all = append(all, evidence.Problem{
					Problem: r.Problem, Entity: id, Range: evidence.Range{Start: start, End: at}, Resolver: t.ServesDNS(), Workload: l.workload(t, r.cluster, id),
				})
			}
		}
	}

	for i := range all {
		p := &all[i]
		mayLast := p.Established && in.Range.End.Sub(p.Range.End) <= maxUnreported
		p.Ongoing = !p.Resolved && (mayLast || isCurrent(p.Range.End, in.Range.End))
	}

	slices.SortStableFunc(all, func(a, b evidence.Problem) int { return cmp.Compare(a.Range.Start, b.Range.Start) })
	return all
}

func isCurrent(reported, now evidence.Time) bool {
	return now.Sub(reported) <= missedReports*kube.RepeatInterval
}

// edits returns the edits in the input, one for each entity that they can affect, sorted by time.
func (l locator) edits(in *Input) (all []evidence.Edit) {
	type key struct {
		time   evidence.Time
		object kube.Object
		entity string
	}

	positions := map[key]int{}
	for _, r := range in.Watched.Edits {
		e, err := kube.ParseEdit(r.GetData())
		if err != nil || evidence.TimeOf(cmp.Or(e.Repeated, e.Time)) > in.Range.End {
			continue
		}

		// An earlier watcher may have missed a credential, which a description would quote without its name.
		redact.Edit(&e)

		for _, next := range l.byEntity(e, r.GetCluster()) {
			k := key{next.At(), next.Object, next.Entity}

			i, isKnown := positions[k]
			switch {
			case !isKnown:
				positions[k] = len(all)
				all = append(all, next)
			case next.Started != 0:
				all[i].Started = min(cmp.Or(all[i].Started, next.Started), next.Started)
			}
		}
	}

	slices.SortFunc(all, func(a, b evidence.Edit) int {
		if c := a.Time.Compare(b.Time); c != 0 {
			return c
		}
		return cmp.Compare(a.Object.String()+a.Entity, b.Object.String()+b.Entity)
	})
	return all
}

// byEntity returns a report once for each of its targets that has an entity. A restart becomes an edit of each Secret.
func (l locator) byEntity(e kube.Edit, cluster string) (edits []evidence.Edit) {
	targets := e.Targets

	// These differ between the reports of one edit.
	e.Targets = nil
	e.Repeated = time.Time{}

	for _, t := range targets {
		next := evidence.Edit{Edit: e, Entity: l.find(t, cluster, false), AtStart: t.AtStart, Resolver: t.ServesDNS()}
		if next.Entity == "" {
			continue
		}

		next.Workload = l.workload(t, cluster, next.Entity)

		if !t.Started.IsZero() {
			next.Started = evidence.TimeOf(t.Started)
		}

		if e.Operation != kube.Restarted {
			edits = append(edits, next)
			continue
		}

		for _, name := range t.Secrets[:min(len(t.Secrets), kube.MaxTargets)] {
			next.Object = kube.Object{Kind: "Secret", Namespace: t.Namespace, Name: name}
			next.AtStart = true
			edits = append(edits, next)
		}
	}
	return edits
}
