// Package mechanism answers the third question of a diagnosis: how does the owner cause the harm?
//
// It compares the harmed calls with those that still work, and thereby tests the owner against other suspects: its
// caller, a dependency behind it, its host, the source of added calls, and missing telemetry. The owner's charges stay in
// the evidence whichever is the cause. All functions are deterministic.
package mechanism

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// present is the strength from which a symptom counts.
	present = 0.5
	// almostNone is the share of calls that is negligible.
	almostNone = 0.1
	// ledgerScore is the score of an observation in the ledger, which is a count and not an estimate.
	ledgerScore = 100
)

// Symptoms that the knowledge base defines.
const (
	accessErrors    symptom.Kind = "access_errors"
	amplification   symptom.Kind = "amplification"
	connectionLimit symptom.Kind = "connection_limit"
	deniedAccess    symptom.Kind = "denied_access"
	dnsErrors       symptom.Kind = "dns_errors"
	poolTimeout     symptom.Kind = "pool_timeout"
	failedCalls     symptom.Kind = "failed_calls"
	timedOutCalls   symptom.Kind = "timed_out_calls"
	shortTimeout    symptom.Kind = "short_timeout"
	blockedCalls    symptom.Kind = "blocked_calls"
	failedStatement symptom.Kind = "failed_statement"
	wrongResults    symptom.Kind = "wrong_results"
)

// Input holds the arguments of Find.
type Input struct {
	Snapshot *evidence.Snapshot
	// Calls has the calls of Snapshot.
	Calls  *call.Table
	Fault  *owner.Fault
	Window symptom.Window
	// Observations has the deviations and the bad states of all entities in Window.
	Observations []symptom.Observation
	Knowledge    *knowledge.Base
}

// Result is the answer to the second and the third question.
type Result struct {
	// Where names the place of the harm, and Share states the part that the owner is charged for.
	Where, Share string
	// Charged is the observation in the ledger that shows how the harm arises.
	Charged symptom.Observation
	// Cause has no entity if several owners share a cause that sends no telemetry.
	Cause faulttype.Located
	// Hotspot is the part of the cause that has most of the harm, or nil.
	Hotspot *result.Hotspot
	// Path leads from the cause to the worst harmed entry.
	Path []string
	// Origin, if set, has the failures that opened a circuit breaker of the owner. They may have no alert of their own.
	Origin *owner.Share
	// CallerErrors has the errors in the trace of a harmed call, innermost first. They may quote its response.
	CallerErrors []string
	// LacksSpans is true if the owner responds to the harmed calls, but its spans are late or lost.
	LacksSpans bool

	// host is the host to which the harm of the cause is confined, if any.
	host string
	// possibleOwners is empty unless the owner may be charged in place of an entity behind it.
	possibleOwners []string
	// outages identifies what is unavailable to all operations, however many owners are charged for it.
	outages []string
	// resolver is the address of the DNS resolver that the error names, or empty.
	resolver string
	// failure is the error of the harmed calls, if they fail. isOwnFailure is true if it begins in a service.
	failure      string
	isOwnFailure bool
}

// analysis holds the state of one call to Find.
type analysis struct {
	Input
	// main is the worst share of the owner, and charge the one of its charges with the most harm.
	main   owner.Share
	charge *evidence.Charge
	// usage is that of charge, and of the equal charges of other entries.
	usage usage
	// calls compares the sampled calls to the owner.
	calls *call.Comparison
	// answersLate is the result of findLateAnswers.
	answersLate bool
	// respondsWithoutSpans is the result of findResponses.
	respondsWithoutSpans bool
	// avoided is the result of findAvoided.
	avoided string
	// share returns the result of findShare, which is computed once.
	share func() float64
}

func analyze(in Input, main owner.Share) *analysis {
	a := &analysis{Input: in, main: main, charge: main.LargestCharge(), calls: &call.Comparison{}}
	a.share = sync.OnceValue(a.findShare)

	if main.Kind != harm.Missing {
		a.usage = a.usageOf(a.charge)
		a.answersLate = a.findLateAnswers()
		a.calls = a.compareCalls()
		a.respondsWithoutSpans = a.findResponses()
		a.avoided = a.findAvoided()
	}
	return a
}

// Find returns the mechanism of a fault.
func Find(in Input) Result {
	a := analyze(in, mainShare(in.Fault))
	if a.main.Stopped != "" {
		return a.stoppedService()
	}
	if a.main.Hanging {
		return a.hangingRequests()
	}
	if a.main.Kind == harm.Missing {
		return a.missingTraffic()
	}

	r := Result{Where: a.where(), Share: a.describeShare(), Charged: a.observeCharge(), LacksSpans: a.respondsWithoutSpans}
	found := a.withAddedLoad(a.locate(r.Charged), r.Charged)

	r.Cause = found.Located
	r.outages = a.outagesOf(found)
	r.resolver = symptom.ResolverIn(r.Charged.ErrorText)
	r.Hotspot = found.hotspot
	r.isOwnFailure = a.isOwnFailure()
	r.Origin = found.origin
	r.CallerErrors = a.callerErrors()

	if a.isFailure() {
		r.failure = r.Charged.ErrorText
	}

	if isInCalls := found.Entity == a.main.Owner || found.Entity == a.client(); isInCalls && r.Hotspot == nil {
		r.Hotspot = a.hotspot()
	}

	r.host = cmp.Or(r.Cause.Node, a.hostOf(r.Cause.Entity))
	r.possibleOwners = a.possibleOwners(r.Cause.Entity)
	r.Path = a.path(r.Cause.Entity)
	return r
}

// mainShare returns the worst share of the owner of f, or of any owner if f has none. Calls that fail
// in most of the slow requests show more than their delay does.
func mainShare(f *owner.Fault) owner.Share {
	worst := f.Shares[max(0, slices.IndexFunc(f.Shares, func(s owner.Share) bool { return s.Owner == f.Owner }))]

	// The requests that a proxy gives up have no route, so their entry has no usual requests to compare them with.
	for _, s := range f.Shares {
		isAlike := s.Owner == worst.Owner && s.Kind == worst.Kind && s.Kind != harm.Missing && s.LargestCharge().Part == worst.LargestCharge().Part

		if isAlike && hasBaseline(s) && !hasBaseline(worst) {
			worst = s
		}
	}

	for _, s := range f.Shares {
		// Requests that have ended show more than those that hang.
		if worst.Hanging && s.Owner == worst.Owner && s.Kind != harm.Missing && s.Kind != harm.Rejected {
			return s
		}

		// The usual invalid requests are the only ones that end.
		if worst.Kind == harm.Rejected && s.Hanging {
			return s
		}

		isSameRequests := s.Owner == worst.Owner && s.Entry == worst.Entry && 2*s.Harmed >= worst.Harmed
		if worst.Kind == harm.Slow && s.Kind == harm.Degraded && isSameRequests {
			return s
		}
	}
	return worst
}

func hasBaseline(s owner.Share) bool { return s.Entry.Sum(s.Entry.Requests, s.Window.Baseline...) > 0 }

// findShare returns the part of the main kind of harm that the owner accounts for. The rest is the own work of other
// services. Queues in front of those, their circuit breakers and the calls of the owner follow from its fault.
func (a *analysis) findShare() float64 {
	if a.main.Kind == harm.Missing {
		return 1
	}

	var total, others float64
	for _, s := range a.Fault.Shares {
		if s.Kind != a.main.Kind {
			continue
		}

		for _, c := range s.Charges {
			excess := max(0, s.Excess(c))
			total += excess

			if excess > 0 && c.Owner != a.main.Owner && c.Part == evidence.PartSelf && !analyze(a.Input, s).followsFrom(a.main.Owner) {
				others += excess
			}
		}
	}
	if total == 0 {
		return 0
	}
	return 1 - others/total
}

// followsFrom reports whether the owner is charged in place of another entity, which it calls.
func (a *analysis) followsFrom(id string) bool {
	if rejected := a.rejectedCall(); rejected != nil {
		return slices.Contains(a.main.Entry.Reached(rejected.Peer), id)
	}
	return slices.Contains(a.possibleOwners(a.main.Owner), id) || !a.isDelay() && a.mayUseUntraced(id)
}

func (a *analysis) where() string {
	switch {
	case a.Fault.Owner == "":
		return "In several places at once."
	case a.respondsWithoutSpans:
		return "In " + entity.ServiceName(a.main.Owner) + " or its dependencies."
	case a.charge.Part == evidence.PartSelf:
		return "In " + entity.ServiceName(a.main.Owner) + "."
	case a.charge.Part == evidence.PartQueue:
		return "In the messages for " + entity.ServiceName(a.main.Owner) + "."
	}
	return "In the calls to " + entity.ServiceName(a.main.Owner) + "."
}

func (a *analysis) describeShare() string {
	unit := "harmed requests"
	if a.main.Kind == harm.Slow {
		unit = "added time"
	}

	if a.Fault.Owner == "" {
		return fmt.Sprintf("%d owners began to be charged for the %s together, and none has most of it.", len(a.Fault.Owners()), unit)
	}

	percent := 100 * a.Fault.Size(a.main.Kind, a.main.Owner) / a.Fault.Size(a.main.Kind, "")
	return fmt.Sprintf("%s is charged for %.0f%% of the %s%s.", entity.ServiceName(a.main.Owner), percent, unit, a.describeBreakers())
}

// describeShareOfCalls is like describeShare, for a cause on the side of the client.
func (a *analysis) describeShareOfCalls() string {
	share, isOfOwner := strings.CutPrefix(a.describeShare(), entity.ServiceName(a.main.Owner)+" is")
	if !isOfOwner || a.charge.Part == evidence.PartSelf {
		return a.describeShare()
	}
	return "The calls to " + entity.ServiceName(a.main.Owner) + " are" + share
}

func (a *analysis) observation(kind symptom.Kind, id, statement string) symptom.Observation {
	return symptom.Observation{
		Kind: kind, Entity: id, Strength: 1, Score: ledgerScore, Statement: statement,
		Onset: a.Fault.Range.Start, Requests: a.main.Harmed,
	}
}

// ledgerKinds are the symptoms of requests, which the ledger shows without ambiguity.
var ledgerKinds = []symptom.Kind{
	symptom.Errors, symptom.SelfTime, symptom.OwnErrors, symptom.CriticalPath, symptom.ErrorOrigin,
	symptom.CallLatency, symptom.CallErrors, symptom.Transit, symptom.Unanswered, symptom.Retries,
	symptom.CodePath, symptom.LostContext, symptom.TrafficDown, symptom.TrafficUp,
}

// evidenceOf returns what the metrics, logs and states of an entity show.
func (a *analysis) evidenceOf(id string) (own []symptom.Observation) {
	for _, o := range a.Observations {
		isFromSpans := o.Series == nil || o.Series.Source == evidence.Spans
		isInLedger := slices.Contains(ledgerKinds, o.Kind) || o.Kind == symptom.PoolWait && isFromSpans

		// A service that calls, responds or is charged for its own work is running, whatever gaps its telemetry has.
		isRunning := id == a.charge.Client || id == a.charge.Owner && (a.charge.Part == evidence.PartSelf || a.respondsWithoutSpans)

		// A consumer that takes no messages has no spans, whether it is running or not.
		isIdle := a.main.Kind == harm.Unfinished && a.charge.Part == evidence.PartQueue && isFromSpans
		isIrrelevant := o.Kind == symptom.Latency && !a.isDelay() || o.Kind == symptom.Silence && (isRunning || isIdle)
		if o.Entity != id || isInLedger || isIrrelevant {
			continue
		}

		if o.Kind == symptom.Silence && id == a.main.Owner && (a.main.Stopped != "" || a.answersNoCalls() || !a.hadOtherInstance(id, o.Instances)) {
			o.Instances = nil
		}

		own = append(own, o)
	}
	return own
}

// path follows the clients of the main entry from the owner upward. It begins with the cause.
func (a *analysis) path(cause string) []string {
	path := []string{a.main.Owner}
	for client := a.charge.Client; ; client = "" {
		for _, c := range a.main.Entry.Charges {
			if client == "" && c.Owner == path[len(path)-1] && c.Part != evidence.PartQueue {
				client = c.Client
			}
		}
		if client == "" || slices.Contains(path, client) {
			break
		}

		path = append(path, client)
	}

	if !slices.Contains(path, a.main.Entry.Entity) {
		path = append(path, a.main.Entry.Entity)
	}
	if i := slices.Index(path, cause); i >= 0 || cause == "" {
		return path[max(i, 0):]
	}
	return append([]string{cause}, path...)
}
