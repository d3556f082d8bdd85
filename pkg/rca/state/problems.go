package state

import (
	"slices"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// The states of pods, which the watcher, Kubernetes events and metrics all show.
const (
	crashLoop       fact.Symptom = "crash_loop"
	oomKill         fact.Symptom = "oom_kill"
	oomKills        fact.Symptom = "oom_kills"
	imagePull       fact.Symptom = "image_pull"
	unschedulable   fact.Symptom = "unschedulable"
	pendingPods     fact.Symptom = "pending_pods"
	failedProbes    fact.Symptom = "failed_probes"
	missingReplicas fact.Symptom = "missing_replicas"
	unroutable      fact.Symptom = "unroutable"
)

// kindOf returns the state that a problem shows, or "".
func kindOf(p *evidence.Problem) fact.Symptom {
	switch {
	case p.Reason == kube.OOMKilled && !p.Established:
		return oomKill
	case !p.Established:
		return ""
	}

	switch p.Reason {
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
		return fact.NodeNotReady
	}
	return missingReplicas
}

// Restarts reports whether the containers of an entity in a state stop and start again. Their harm then pauses.
func Restarts(kind fact.Symptom) bool {
	return kind == crashLoop || kind == oomKills || kind == failedProbes
}

// inProblems returns the states that the watcher reports.
func inProblems(s *evidence.Snapshot) (periods []Period) {
	for i := range s.Problems {
		p := &s.Problems[i]
		if kind := kindOf(p); kind != "" {
			o := fact.Fact{Symptom: kind, Entity: p.Entity, Text: p.Message}
			periods = append(periods, Period{Fact: o, Range: p.Range, Ongoing: p.Ongoing, Resolved: p.Resolved})
		}
	}
	return periods
}

// withoutWatched omits the states of pods that the watcher reports too. It sees their end at once, whereas events
// and counters show them for minutes more.
func withoutWatched(s *evidence.Snapshot, periods []Period) []Period {
	ofPods := []fact.Symptom{crashLoop, oomKill, oomKills, imagePull, unschedulable, pendingPods, failedProbes, missingReplicas}

	return slices.DeleteFunc(periods, func(period Period) bool {
		for _, p := range s.Problems {
			if p.Entity == period.Entity && p.Range.Overlaps(period.Range) && slices.Contains(ofPods, period.Symptom) {
				return true
			}
		}
		return false
	})
}
