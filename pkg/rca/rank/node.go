package rank

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// presentStrength is the strength from which a symptom counts as present.
	presentStrength = 0.5
	// minStrength is the strength below which a symptom does not make an entity a candidate.
	minStrength = 0.2
	// noiseScore is the deviation score that healthy series reach.
	noiseScore = 3.0
	// clearScore is the score of a clear symptom that has no magnitude, such as a deploy.
	clearScore = 30.0
	// maxScore bounds the evidence of a series whose baseline is almost constant.
	maxScore = 1e5
	// minorWeight places changes of traffic and of unknown metrics after the other symptoms.
	minorWeight = 0.25
)

// Groups of symptoms with a similar meaning.
var (
	slowKinds     = []symptom.Kind{symptom.Latency, symptom.CallLatency, symptom.Transit, symptom.SelfTime, symptom.PoolWait, symptom.Lag, symptom.CriticalPath, heldConnections}
	failureKinds  = []symptom.Kind{symptom.Errors, symptom.CallErrors, symptom.Unanswered, symptom.OwnErrors, symptom.ErrorOrigin}
	resourceKinds = []symptom.Kind{symptom.CPU, symptom.Memory, symptom.Disk, symptom.Network}
	impactKinds   = slices.Concat(slowKinds, failureKinds, []symptom.Kind{symptom.Silence})
	// calleeKinds are measured at the caller but describe the callee.
	calleeKinds = []symptom.Kind{symptom.CallLatency, symptom.CallErrors, symptom.Transit, symptom.Unanswered}
)

// node is an entity with its symptoms and its place in the graph.
type node struct {
	evidence.Entity
	// findings has the strongest observation of each kind, including absent symptoms.
	findings         []*finding
	callers, callees []*node
	// calls has the observations of calleeKinds that the entity made, by callee.
	calls map[*node][]*finding
	// version and host are the version and the node that the symptoms implicate, if any.
	version, host string
	// doubt, if set, is the check without which the entity is at most a likely cause.
	doubt string
	// otherSuspect is Located.OtherSuspect.
	otherSuspect string
	// title is Located.Title.
	title string
	// victim is true if a dependency is known to cause the symptoms that appear to be its own.
	victim bool
	// coincident is true if only timing connects a configuration change with the symptoms.
	coincident bool

	deviation deviation
	// inherited is the share of the harm that the dependencies of the entity account for.
	inherited float64

	// The remaining fields are set for candidates.
	// outsideGraph is true if no traces show the dependencies of the entity.
	outsideGraph bool
	// induced has the callees in which a fault of the entity would induce symptoms.
	induced   []*node
	mechanism typeResult
	// trigger.fault is nil unless the origin of the mechanism is known.
	trigger typeResult
	// upstreamOf has the probability that a fault of another entity propagates to this one.
	upstreamOf map[*node]float64
}

// finding is an observation that is attributed to an entity.
type finding struct {
	symptom.Observation
	definition *knowledge.Symptom
	// sideEffect is true if the finding locates the fault but does not show its type.
	sideEffect bool
}

func (f *finding) present() bool { return f.strength() >= presentStrength }

// strength returns 0 for nil.
func (f *finding) strength() float64 {
	if f == nil {
		return 0
	}
	return f.Strength
}

// evidence returns the negative log probability of the finding in a healthy entity, or 0 for nil.
// Telemetry has heavy tails, so that probability is taken to fall in proportion to the score.
func (f *finding) evidence() float64 {
	if f == nil {
		return 0
	}

	size := math.Log1p(min(f.Score, maxScore) / noiseScore)
	if f.isShare() {
		size = math.Log1p(clearScore/noiseScore) * min(f.Score, 1)
	} else if featureOf(f.definition) == Other {
		size *= minorWeight
	}
	return f.definition.Weight * f.Strength * size
}

// isShare reports whether the score of f is a share instead of a deviation.
func (f *finding) isShare() bool {
	return f.Kind == symptom.CriticalPath || f.Kind == symptom.ErrorOrigin
}

// describesUnnamedCallee reports whether f is about the calls that its entity makes, without a peer.
func (f *finding) describesUnnamedCallee() bool {
	return f.Peer == "" && slices.Contains(calleeKinds, f.Kind)
}

func (f *finding) inducedBy(e knowledge.Effect) bool {
	return slices.Contains(f.definition.InducedBy, e)
}

// local reports whether a faulty dependency cannot explain the finding.
func (f *finding) local() bool { return !f.inducedBy(knowledge.EffectDependency) }

// compareFindings orders present findings first, and then by descending evidence.
func compareFindings(x, y *finding) int {
	if x.present() != y.present() {
		return cmp.Compare(y.Strength, x.Strength)
	}
	return cmp.Or(cmp.Compare(y.evidence(), x.evidence()), cmp.Compare(y.Strength, x.Strength),
		cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.Statement, y.Statement))
}

func (n *node) name() string { return entity.ServiceName(n.ID) }

// find returns the strongest finding of the given kinds, or nil if none was measured.
func (n *node) find(kinds ...symptom.Kind) *finding { return strongest(n.findings, kinds) }

// sees returns the strongest finding of the given kinds in the calls from n to callee, or nil.
func (n *node) sees(callee *node, kinds ...symptom.Kind) *finding {
	return strongest(n.calls[callee], kinds)
}

func strongest(findings []*finding, kinds []symptom.Kind) *finding {
	var best *finding
	for _, f := range findings {
		if slices.Contains(kinds, f.Kind) && (best == nil || compareFindings(f, best) < 0) {
			best = f
		}
	}
	return best
}

// has reports whether any of the symptoms is present.
func (n *node) has(kinds ...symptom.Kind) bool { return n.find(kinds...).present() }

// lacks reports whether some of the symptoms were measured and none is present.
func (n *node) lacks(kinds ...symptom.Kind) bool {
	f := n.find(kinds...)
	return f != nil && !f.present()
}

// present returns the present findings, strongest first.
func (n *node) present() []*finding {
	present := slices.DeleteFunc(slices.Clone(n.findings), func(f *finding) bool { return !f.present() })
	slices.SortFunc(present, compareFindings)
	return present
}

// evidence returns the total evidence of the findings that include accepts.
func (n *node) evidence(include func(*finding) bool) float64 {
	total := 0.0
	for _, f := range n.findings {
		if include(f) {
			total += f.evidence()
		}
	}
	return total
}

// dismiss marks symptoms as absent because they belong to another entity.
func (n *node) dismiss(kinds ...symptom.Kind) {
	for _, f := range n.findings {
		if slices.Contains(kinds, f.Kind) {
			f.Strength = 0
		}
	}
}

// without returns a copy of n that lacks some findings.
func (n *node) without(omitted findingSet) *node {
	rest := *n
	rest.findings = slices.DeleteFunc(slices.Clone(n.findings), func(f *finding) bool { return omitted[f] })
	return &rest
}

// badState returns the strongest bad state of n, or nil.
func (n *node) badState() *finding {
	var state *finding
	for _, f := range n.findings {
		if f.definition.Severity != "" && f.present() && (state == nil || compareFindings(f, state) < 0) {
			state = f
		}
	}
	return state
}

func (n *node) connected() bool { return len(n.callers)+len(n.callees) > 0 }

func compareIDs(x, y *node) int { return cmp.Compare(x.ID, y.ID) }

// addEntities creates the nodes with their edges and findings.
func (a *analysis) addEntities(observations []symptom.Observation) {
	for _, e := range a.snapshot.Entities {
		n := a.node(e.ID)
		n.Kind, n.Instances = cmp.Or(e.Kind, n.Kind), e.Instances
	}

	async := map[[2]string]bool{}
	for _, e := range a.snapshot.Edges {
		a.addEdge(a.node(e.Caller), a.node(e.Callee))
		async[[2]string{e.Caller, e.Callee}] = e.Async
	}

	callers := map[string]bool{}
	for _, o := range observations {
		callers[o.Entity] = callers[o.Entity] || o.Peer != ""
	}

	for _, o := range observations {
		subject := a.node(o.Entity)
		if slices.Contains(calleeKinds, o.Kind) && o.Peer == "" && callers[o.Entity] {
			continue // the calls to each callee are measured separately
		}
		if slices.Contains(calleeKinds, o.Kind) && o.Peer != "" {
			caller := subject
			subject = a.node(o.Peer)
			a.addEdge(caller, subject)
			caller.calls[subject] = append(caller.calls[subject], a.newFinding(o))
			if o.Kind == symptom.Transit && async[[2]string{o.Entity, o.Peer}] {
				o.Kind = symptom.Lag
			}
		}
		a.addFinding(subject, o)
	}

	a.nodes = slices.SortedFunc(maps.Values(a.byID), compareIDs)
	for _, n := range a.nodes {
		slices.SortFunc(n.callers, compareIDs)
		slices.SortFunc(n.callees, compareIDs)
		n.callers, n.callees = slices.Compact(n.callers), slices.Compact(n.callees)
	}
}

// node returns the node of an entity and creates it if necessary.
func (a *analysis) node(id string) *node {
	if a.byID[id] == nil {
		a.byID[id] = &node{Entity: evidence.Entity{ID: id, Kind: evidence.Service}, calls: map[*node][]*finding{}}
	}
	return a.byID[id]
}

func (a *analysis) addEdge(caller, callee *node) {
	if caller != callee {
		caller.callees = append(caller.callees, callee)
		callee.callers = append(callee.callers, caller)
	}
}

func (a *analysis) newFinding(o symptom.Observation) *finding {
	return &finding{Observation: o, definition: a.Knowledge.Symptom(o.Kind)}
}

// addFinding adds an observation to n unless n has a stronger one.
func (a *analysis) addFinding(n *node, o symptom.Observation) {
	if a.Knowledge.Symptom(o.Kind) == nil {
		return
	}

	f := a.newFinding(o)
	old := n.find(o.Kind)
	if old == nil {
		n.findings = append(n.findings, f)
		return
	}
	if compareFindings(f, old) < 0 {
		*f, *old = *old, *f
	}
	if f.present() && f.Entity == old.Entity && f.Peer == old.Peer {
		old.complete(f)
	}
}

// complete copies missing references from another observation of the same symptom.
func (f *finding) complete(other *finding) {
	f.Series = cmp.Or(f.Series, other.Series)
	f.ErrorText = cmp.Or(f.ErrorText, other.ErrorText)
	if len(f.TraceIDs) == 0 {
		f.TraceIDs = other.TraceIDs
	}
}

// symptoms returns the value of Diagnosis.Symptoms.
func (a *analysis) symptoms() map[string]map[symptom.Kind]float64 {
	all := map[string]map[symptom.Kind]float64{}
	for _, n := range a.candidates {
		all[n.ID] = map[symptom.Kind]float64{}
		for _, f := range n.findings {
			all[n.ID][f.Kind] = f.Strength
		}
	}
	return all
}
