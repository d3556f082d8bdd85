package cohort

import (
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semconv"
)

const (
	// NearlyAll is the share of harmed requests from which too few others remain for a comparison.
	NearlyAll = 0.9
	// cohortSymptom is the symptom of the evidence for a cohort.
	cohortSymptom fact.Symptom = "cohort"
	// earlierSteps is the number of questions before this one in a why-chain.
	earlierSteps = 3
)

// Entry is an operation at which requests enter the system.
type Entry struct {
	// Entity is an ID, and Operation a span name.
	Entity    string `json:"entity"`
	Operation string `json:"operation,omitempty"`
}

// Name returns the service and the operation of e for display.
func (e Entry) Name() string {
	if e.Operation == "" {
		return entity.ServiceName(e.Entity)
	}

	return entity.ServiceName(e.Entity) + " (" + e.Operation + ")"
}

// Kind is a type of harm. Its values are those of the alerts.
type Kind string

// The kinds of harm that a trace shows.
const (
	Failed   Kind = "failed"
	Rejected Kind = "rejected"
	// Degraded requests report success although one of their calls fails.
	Degraded Kind = "degraded"
	Slow     Kind = "slow"
)

// Harm is one kind of harm to the requests of an entry.
type Harm struct {
	Entry  Entry           `json:"entry"`
	Kind   Kind            `json:"kind"`
	Window evidence.Window `json:"-"`
	// Harmed is a part of Requests. AddedSeconds is the time that they have taken beyond the usual time.
	Requests     float64 `json:"requests"`
	Harmed       float64 `json:"harmed"`
	AddedSeconds float64 `json:"addedSeconds,omitempty"`
}

// outcomes has the predicate of a harmed request for each kind.
var outcomes = map[Kind]string{
	Failed:   "failed",
	Degraded: "had a failed call or step",
	Rejected: "were rejected",
	Slow:     "were slow",
}

// Explain returns d with the cohort and the flag change of its first cause, given its worst harm and the owners that are
// charged for it. Without a cohort, it gives the reason. It does not modify its arguments.
func Explain(s *evidence.Snapshot, worst Harm, owners []string, d result.Diagnosis) result.Diagnosis {
	if len(d.Causes) == 0 || outcomes[worst.Kind] == "" {
		return d
	}

	requests := newSample(s, worst, owners)
	found := requests.findCohort()

	d.Causes = slices.Clone(d.Causes)
	if found != nil {
		found = requests.refine(found)
		tellCohort(&d.Causes[0], found, worst)
	} else {
		d.Causes[0].NoCohortReason = requests.noCohortReason()
	}

	if flag := requests.findFlag(found); flag != nil {
		d = withFlag(d, flag)
	}
	return d
}

func tellCohort(c *result.Cause, p *partition, h Harm) {
	c.Cohort = &result.Cohort{
		Entity: p.entity, Key: p.key, Value: p.label(), Values: p.values(), Statement: p.describe(h), Condition: p.condition(),
		Harmed: p.cohort.harmed, Requests: p.cohort.requests, OtherHarmed: p.rest.harmed, OtherRequests: p.rest.requests,
	}

	if slices.Contains(semconv.K8sClusterName.Keys(), p.key) && len(p.values()) == 1 {
		c.Cluster = p.label()
	}

	step := result.Step{
		Question: "Which requests?", Answer: fmt.Sprintf("Those with %s.", p.condition()), Entity: p.entity,
		Evidence: fact.Fact{Symptom: cohortSymptom, Entity: p.entity, Strength: 1, Text: c.Cohort.Statement},
	}
	c.Why = slices.Insert(slices.Clone(c.Why), min(earlierSteps, len(c.Why)), step)

	check := fmt.Sprintf("Find out what is specific to the requests with %s.", p.condition())
	if p.further == nil && slices.Contains(semconv.AvailabilityZone.Keys(), p.key) {
		check = fmt.Sprintf("Check the status of the zone %s, and move traffic to other zones.", p.label())
	}

	// The cohort is the result of the comparison that other steps suggest. A rollback or revert still comes first.
	steps := slices.DeleteFunc(slices.Clone(c.NextSteps), func(s knowledge.Step) bool { return s.View == knowledge.ComparisonView })
	at := 0
	if c.Kind == knowledge.BadDeploy || c.Kind == knowledge.BadConfig {
		at = min(1, len(steps))
	}

	c.NextSteps = slices.Insert(steps, at, knowledge.Step{View: knowledge.ComparisonView, Text: check})
}

// noCohortReason states in one sentence what a comparison without a cohort has shown.
func (s *sample) noCohortReason() string {
	all := countOf(s.during)
	unharmed := all.sampled - all.sampledHarmed

	switch {
	case s.isComparable():
		return fmt.Sprintf("A comparison of %d affected and %d other sampled requests found no attribute value that sets them apart.", all.sampledHarmed, unharmed)
	case s.harm.Harmed >= NearlyAll*s.harm.Requests && s.harm.Harmed >= minSampled:
		return fmt.Sprintf("Nearly all requests to %s are affected.", s.harm.Entry.Name())
	}
	return fmt.Sprintf("Too few traces are available for a comparison: %d of affected and %d of other requests.", all.sampledHarmed, unharmed)
}

// label returns the values of p as one text.
func (p *partition) label() string { return strings.Join(p.values(), " or ") }

// condition returns the keys and values that select the cohort.
func (p *partition) condition() string {
	condition := p.key + "=" + p.label()
	if p.further != nil {
		condition += " and " + p.further.condition()
	}
	return condition
}

// describe states the counts of p in one sentence.
func (p *partition) describe(h Harm) string {
	statement := fmt.Sprintf("%.0f of %.0f requests to %s with %s %s, compared with %.0f of %.0f other requests",
		p.cohort.harmed, p.cohort.requests, h.Entry.Name(), p.condition(), outcomes[h.Kind], p.rest.harmed, p.rest.requests)

	// The summaries also count requests whose traces are not stored yet.
	switch all := p.cohort.plus(p.rest); {
	case all.requests > float64(all.sampled):
		return fmt.Sprintf("%s (estimated from a sample of %d).", statement, all.sampled)
	case all.requests < h.Requests:
		return fmt.Sprintf("%s (in a sample of %d).", statement, all.sampled)
	}
	return statement + "."
}
