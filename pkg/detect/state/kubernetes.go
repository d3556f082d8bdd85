package state

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
)

const (
	// missedReportsTime is the time without a report after which a problem is no longer known to last.
	missedReportsTime = 4 * kube.RepeatInterval
	// maxUnreportedTime replaces missedReportsTime for an established problem. The watcher may have stopped, or lost its access.
	maxUnreportedTime = 10 * time.Minute
	// watchedTime exceeds the time for which counters show a problem that has ended.
	watchedTime = time.Hour
)

// Kubernetes holds the events and the reports of the watcher in a window. Each list is sorted by time, and may repeat the
// elements of earlier windows.
type Kubernetes struct {
	Events   []Event
	Problems []Report[kube.Problem]
	Edits    []Report[kube.Edit]
}

// IsEmpty reports whether all lists are empty.
func (k *Kubernetes) IsEmpty() bool { return len(k.Events)+len(k.Problems)+len(k.Edits) == 0 }

// Event is a Kubernetes event.
type Event struct {
	Time            int64
	Object          kube.Object
	Reason, Message string
	// Count is the number of its occurrences so far, or 0 if that is unknown.
	Count int64
}

// Report is a report of the watcher of a cluster. Cluster may be empty.
type Report[T any] struct {
	Data    T
	Cluster string
}

// scaleTarget matches the workload in a message of KEDA: "Deactivated apps/v1.Deployment shop/cart from 1 to 0".
var scaleTarget = regexp.MustCompile(`/([^/ ]+) from \d+ to \d+`)

// subject returns the entity and the pod of the object of an event.
func (e *Event) subject(names *series.Namer) (id, pod string) {
	name := e.Object.Name

	switch e.Object.Kind {
	case "Node":
		return names.Host(name), ""
	case "Pod":
		pod = name
		name = entity.WorkloadName(name)
	case "ReplicaSet", "Job":
		name = entity.Workload{Kind: e.Object.Kind, Name: name}.Owner().Name
	case "ScaledObject":
		if groups := scaleTarget.FindStringSubmatch(e.Message); groups != nil {
			name = groups[1]
		}
	}

	return names.Workload(name, e.Object.Namespace, entity.Service{}), pod
}

func (t *Tracker) addEvents(in *Input) {
	for i := range in.Events {
		e := &in.Events[i]
		id, pod := e.subject(in.Names)

		t.noteScaling(id, e)

		for j := range in.Symptoms {
			if symptom := &in.Symptoms[j]; symptom.Text != nil && symptom.Text.MatchString(e.Reason+" "+e.Message) {
				text := fmt.Sprintf("Kubernetes repeats the event %s: %q.", e.Reason, e.Message)

				// A Collector that starts lists the events of the last hour.
				if elapsed(e.Time, in.End) <= maxPause {
					t.addOccurrence(symptom, occurrence{entity: id, instance: pod, time: e.Time, count: e.Count, text: text}, in.End)
				}
			}
		}
	}
}

type problemKey struct {
	Reason        kube.Reason
	Object        kube.Object
	Field, Entity string
}

// problem is the latest report of a problem of one entity. A resolved problem is kept, so that repeated reports are ignored.
type problem struct {
	// Time is the time of the report, and Seen its window.
	Time, Seen, Since         int64
	IsEstablished, IsResolved bool
	Message                   string
}

func (t *Tracker) addReports(in *Input) {
	for _, r := range in.Problems {
		for _, target := range r.Data.Targets {
			if id := in.Names.Target(target, r.Cluster); id != "" {
				entry(t.Problems, problemKey{r.Data.Reason, r.Data.Object, r.Data.Field, id}).add(&r.Data, in.End)
			}
		}
	}

	for _, r := range in.Edits {
		for _, target := range r.Data.Targets {
			if target.Object == r.Data.Object {
				t.noteEdit(in.Names.Target(target, r.Cluster), &r.Data)
			}
		}
	}
}

func (p *problem) add(report *kube.Problem, window int64) {
	at := report.Time.UnixMilli()
	if at < p.Time || at == p.Time && p.IsResolved {
		return
	}

	if p.Time == 0 || p.IsResolved {
		*p = problem{Since: min(max(report.Since.UnixMilli(), p.Time), window)}
	}

	p.Time = at
	p.Seen = window
	p.IsEstablished = p.IsEstablished || report.Established
	p.IsResolved = report.Resolved
	p.Message = report.Message
}

// problemSigns returns the states that the watcher reports.
func (t *Tracker) problemSigns(now int64) (signs []sign) {
	for key, p := range t.Problems {
		unreported := elapsed(p.Seen, now)

		switch {
		case unreported > maxUnreportedTime:
			delete(t.Problems, key)
			continue
		case p.IsResolved && unreported > 0, !p.IsEstablished && unreported > missedReportsTime:
			continue
		}

		t.Watched[key.Entity] = now

		add := func(symptom string) {
			signs = append(signs, sign{Key: Key{key.Entity, symptom}, since: p.Since, text: p.Message})
		}

		// The first kill remains a state when more follow.
		if !p.IsResolved && key.Reason == kube.OOMKilled {
			add(oomKill)
		}

		if !p.IsResolved && p.IsEstablished {
			add(symptomOf(key.Reason))
		}
	}

	return signs
}

// symptomOf returns the symptom that an established problem shows.
func symptomOf(reason kube.Reason) string {
	switch reason {
	case kube.OOMKilled:
		return oomKills
	case kube.CrashLoop, kube.FailedStart:
		return crashLoop
	case kube.ImagePull:
		return imagePull
	case kube.Unschedulable, kube.UnboundClaim:
		return unschedulable
	case kube.FailingProbe:
		return failedProbes
	case kube.NoMatchingPods, kube.UnservedPort, kube.MissingBackend:
		return unroutable
	case kube.NodeNotReady:
		return nodeNotReady
	default:
		return missingReplicas
	}
}

// isWatched reports whether the watcher reports the problem behind a state of pods. The watcher sees its end at once, whereas
// events and counters show it for minutes more.
func (t *Tracker) isWatched(s sign) bool {
	ofPods := []string{crashLoop, oomKill, oomKills, imagePull, unschedulable, pendingPods, failedProbes, missingReplicas}
	return slices.Contains(ofPods, s.Symptom) && t.Watched[s.Entity] >= s.since
}
