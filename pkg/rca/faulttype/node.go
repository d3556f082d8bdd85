package faulttype

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// PresentStrength is the strength from which a symptom counts as present.
	PresentStrength = 0.5
	// noiseScore is the deviation score that healthy series reach.
	noiseScore = 3.0
	// ClearScore is the score of a clear symptom that has no magnitude, such as a deploy.
	ClearScore = 30.0
	// maxScore bounds the evidence of a series whose baseline is almost constant.
	maxScore = 1e5
	// minorWeight places changes of traffic and of unknown metrics after the other symptoms.
	minorWeight = 0.25
)

// Groups of symptoms with a similar meaning.
var (
	SlowKinds     = []symptom.Kind{symptom.Latency, symptom.CallLatency, symptom.Transit, symptom.SelfTime, symptom.PoolWait, symptom.Lag, symptom.CriticalPath, HeldConnections}
	FailureKinds  = []symptom.Kind{symptom.Errors, symptom.CallErrors, symptom.Unanswered, symptom.OwnErrors, symptom.ErrorOrigin}
	ResourceKinds = []symptom.Kind{symptom.CPU, symptom.Memory, symptom.Disk, symptom.Network}
	ImpactKinds   = slices.Concat(SlowKinds, FailureKinds, []symptom.Kind{symptom.Silence})
	// minorKinds are changes of traffic and of unknown metrics, and symptoms that only qualify others.
	minorKinds = []symptom.Kind{symptom.TrafficUp, symptom.TrafficDown, symptom.Metric, symptom.Retries, amplification, failedCalls}
	// calleeKinds are measured at the caller but describe the callee.
	calleeKinds = []symptom.Kind{symptom.CallLatency, symptom.CallErrors, symptom.Transit, symptom.Unanswered}
)

// Node is an entity with its symptoms and its place in the graph.
type Node struct {
	evidence.Entity
	// Findings has the strongest observation of each kind, including absent symptoms.
	Findings         []*Finding
	Callers, Callees []*Node
	// Calls has the observations of calleeKinds that the entity made, by callee.
	Calls map[*Node][]*Finding
	// version and host are the version and the node that the symptoms implicate, if any.
	version, host string
	// title is Located.Title.
	title string
	// Victim is true if a dependency is known to cause the symptoms that appear to be its own.
	Victim bool
	// coincident is true if only timing connects a configuration change with the symptoms.
	coincident bool

	// mechanism and trigger are set by Graph.Classify. trigger.fault is nil unless the origin of the mechanism is known.
	mechanism typeResult
	trigger   typeResult
}

// Finding is an observation that is attributed to an entity.
type Finding struct {
	symptom.Observation
	Definition *knowledge.Symptom
	// sideEffect is true if the finding locates the fault but does not show its type.
	sideEffect bool
}

func (f *Finding) Present() bool { return f.Probability() >= PresentStrength }

// Probability returns 0 for nil.
func (f *Finding) Probability() float64 {
	if f == nil {
		return 0
	}
	return f.Strength
}

// Evidence returns the negative log probability of the finding in a healthy entity, or 0 for nil.
// Telemetry has heavy tails, so that probability is taken to fall in proportion to the score.
func (f *Finding) Evidence() float64 {
	if f == nil {
		return 0
	}

	size := math.Log1p(min(f.Score, maxScore) / noiseScore)
	if f.IsShare() {
		size = math.Log1p(ClearScore/noiseScore) * min(f.Score, 1)
	} else if slices.Contains(minorKinds, f.Kind) {
		size *= minorWeight
	}
	return f.Definition.Weight * f.Strength * size
}

// IsShare reports whether the score of f is a share instead of a deviation.
func (f *Finding) IsShare() bool {
	return f.Kind == symptom.CriticalPath || f.Kind == symptom.ErrorOrigin
}

// DescribesUnnamedCallee reports whether f is about the calls that its entity makes, without a peer.
func (f *Finding) DescribesUnnamedCallee() bool {
	return f.Peer == "" && slices.Contains(calleeKinds, f.Kind)
}

func (f *Finding) InducedBy(e knowledge.Effect) bool {
	return slices.Contains(f.Definition.InducedBy, e)
}

// Local reports whether a faulty dependency cannot explain the finding.
func (f *Finding) Local() bool { return !f.InducedBy(knowledge.EffectDependency) }

// compareFindings orders present findings first, and then by descending evidence.
func compareFindings(x, y *Finding) int {
	if x.Present() != y.Present() {
		return cmp.Compare(y.Strength, x.Strength)
	}
	return cmp.Or(cmp.Compare(y.Evidence(), x.Evidence()), cmp.Compare(y.Strength, x.Strength),
		cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.Statement, y.Statement))
}

func (n *Node) Name() string { return entity.ServiceName(n.ID) }

// Find returns the strongest finding of the given kinds, or nil if none was measured.
func (n *Node) Find(kinds ...symptom.Kind) *Finding { return strongest(n.Findings, kinds) }

// Sees returns the strongest finding of the given kinds in the calls from n to callee, or nil.
func (n *Node) Sees(callee *Node, kinds ...symptom.Kind) *Finding {
	return strongest(n.Calls[callee], kinds)
}

func strongest(findings []*Finding, kinds []symptom.Kind) *Finding {
	var best *Finding
	for _, f := range findings {
		if slices.Contains(kinds, f.Kind) && (best == nil || compareFindings(f, best) < 0) {
			best = f
		}
	}
	return best
}

// Has reports whether any of the symptoms is present.
func (n *Node) Has(kinds ...symptom.Kind) bool { return n.Find(kinds...).Present() }

// Lacks reports whether some of the symptoms were measured and none is present.
func (n *Node) Lacks(kinds ...symptom.Kind) bool {
	f := n.Find(kinds...)
	return f != nil && !f.Present()
}

// Present returns the present findings, strongest first.
func (n *Node) Present() []*Finding {
	present := slices.DeleteFunc(slices.Clone(n.Findings), func(f *Finding) bool { return !f.Present() })
	slices.SortFunc(present, compareFindings)
	return present
}

// Evidence returns the total evidence of the findings that include accepts.
func (n *Node) Evidence(include func(*Finding) bool) float64 {
	total := 0.0
	for _, f := range n.Findings {
		if include(f) {
			total += f.Evidence()
		}
	}
	return total
}

// Dismiss marks symptoms as absent because they belong to another entity.
func (n *Node) Dismiss(kinds ...symptom.Kind) {
	for _, f := range n.Findings {
		if slices.Contains(kinds, f.Kind) {
			f.Strength = 0
		}
	}
}

// BadState returns the strongest bad state of n, or nil.
func (n *Node) BadState() *Finding {
	var state *Finding
	for _, f := range n.Findings {
		if f.Definition.Severity != "" && f.Present() && (state == nil || compareFindings(f, state) < 0) {
			state = f
		}
	}
	return state
}

func (n *Node) Connected() bool { return len(n.Callers)+len(n.Callees) > 0 }

func compareIDs(x, y *Node) int { return cmp.Compare(x.ID, y.ID) }

// complete copies missing references from another observation of the same symptom.
func (f *Finding) complete(other *Finding) {
	f.Series = cmp.Or(f.Series, other.Series)
	f.ErrorText = cmp.Or(f.ErrorText, other.ErrorText)
	f.Frame = cmp.Or(f.Frame, other.Frame)

	if len(f.TraceIDs) == 0 {
		f.TraceIDs = other.TraceIDs
	}
}

// AddedSeconds returns the increase of a duration, or 0 if the finding is not of a duration.
// Durations without a unit are assumed to have the same one.
func (f *Finding) AddedSeconds() float64 {
	if f.Unit != "s" && f.Unit != "" || f.Kind == symptom.Lag {
		return 0
	}
	return max(0, f.During-f.Before)
}

// AddedSeconds returns the largest increase among the present symptoms of the given kinds.
func (n *Node) AddedSeconds(kinds ...symptom.Kind) float64 {
	added := 0.0
	for _, kind := range kinds {
		if f := n.Find(kind); f.Present() {
			added = max(added, f.AddedSeconds())
		}
	}
	return added
}

// Strengths returns the strength of each measured symptom of n.
func (n *Node) Strengths() map[symptom.Kind]float64 {
	strengths := map[symptom.Kind]float64{}
	for _, f := range n.Findings {
		strengths[f.Kind] = f.Strength
	}
	return strengths
}

// Mechanism returns the way in which a classified node fails.
func (n *Node) Mechanism() *knowledge.Fault { return n.mechanism.fault }

// Type returns the most specific fault type of a classified node.
func (n *Node) Type() *knowledge.Fault { return n.fault().fault }
