// Package diff compares a period with its baseline, and counts each difference.
//
// Facts returns the differences for the ranking. Compare returns them as findings, which are the sentences and rows that the
// API shows as its facts.
//
// The package is pure, looks at every entity, and knows no fault type or library. An error that is new is quoted, whether or
// not anything understands it. Each file has one comparison. rank.go orders their findings, and thresholds.go has the
// tuned numbers.
//
// Times are in Unix milliseconds.
package diff

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

// Input holds the telemetry of a period and its baseline. Any signal may be missing.
type Input struct {
	Period summary.Range
	// Baseline may be empty. All failures and error logs are then listed.
	Baseline summary.Ranges
	// Settled is the time up to which the telemetry has arrived. Later absence is no evidence.
	Settled int64

	Rows, BaselineRows []*summary.Row
	// Senders and Metrics cover the time from the start of the baseline to the end of the period.
	Senders []Sender
	Metrics []Metric
	Changes []Change
	Scope   Scope
	// IsAlerted is true if a user's rule has fired for the services of Scope.
	IsAlerted bool

	// Only Facts reads the remaining fields.

	// Charges and BaselineCharges have the rows of the measure summary.Charged, which the other rows must omit.
	Charges, BaselineCharges []*summary.Row
	Conditions               []Condition
	// Affected has the IDs of the entities whose harm is to be explained. An empty list selects all.
	Affected []string
}

// Sender describes when a resource has sent a signal.
type Sender struct {
	identity.Sender
	// Windows lists the windows with items, in increasing order.
	Windows []int64
}

// Metric is a series of an OTLP metric.
type Metric struct {
	// Service is the ID of the sender.
	Service, Replica string
	// Entity is set if the series measures requests. It is the ID of their server or, if Peer is the ID of that server, of their client.
	Entity, Peer string
	// Unit is a UCUM code, and may be empty.
	Name, Unit string
	Attributes map[string]string
	Meaning    *semantics.Meaning
	// IsRate is true if the values are increases per second, and IsCount if they are numbers of requests per export.
	IsRate, IsCount bool
	// Times is in increasing order, and parallel to Values.
	Times  []int64
	Values []float64
}

// Change is a reported deploy, an edit of a Kubernetes object, or a problem that Kubernetes reports.
type Change struct {
	Time int64
	// Subjects has the entities that the change may concern.
	Subjects []Subject
	Text     string
	// IsProblem is true for a report of a problem, which has changed nothing.
	IsProblem bool
}

// Subject is the name or the ID of an entity. Its Kubernetes namespace may be empty.
type Subject struct{ Name, Namespace string }

// Kind is the type of a finding. The values and their figures are documented in the protobuf enum FactKind.
type Kind int

// The kinds of findings.
const (
	KindEntry Kind = iota + 1
	KindFailure
	KindTime
	KindUnfinished
	KindCount
	KindLog
	KindReplica
	KindChange
	KindMetric
	KindUnchanged
)

// Finding is a counted difference, as people read it.
type Finding struct {
	Kind Kind
	// Text has one or more sentences. Credentials are masked in the messages that it quotes, but not in names.
	Text string
	// Notable is false for context, and for differences that healthy systems often have.
	Notable bool
	// Entities begins with the entity that the finding is about. It is empty for a finding about the whole system.
	Entities []*identity.Entity
	// Onset is 0 if it is unknown.
	Onset            int64
	Figure, Baseline Figure
	Source           Source
	Row              Row
	// Key is fact.Fact.Key of its first fact. It may be empty.
	Key string

	// facts is empty for a finding that only repeats others, that the caller has reported, or that lost telemetry explains.
	facts []*fact.Fact
	// harm is the approximate number of requests that the finding accounts for. If it is 0, weight alone ranks
	// the finding, from 0 to 1.
	harm, weight float64
	// quote is the message that the finding quotes. With status and examples, it shows which findings say the same.
	quote, status string
	examples      map[id.Trace]bool
}

// Figure is a measurement. Total is the number of spans among which it was made, or 0.
type Figure struct{ Value, Total float64 }

// Size returns the added seconds of a slow step, or the share of the spans that fail, from the figures of a finding. It returns 0 for
// other kinds, whose figures depend on the length of the period.
func Size(kind Kind, figure, baseline Figure) float64 {
	switch kind {
	case KindTime:
		return max(0, figure.Value-baseline.Value)
	case KindFailure:
		return ratio(figure.Value, figure.Total)
	default:
		return 0
	}
}

// Source locates the telemetry of a finding.
type Source struct {
	Service, SpanName, Template, Metric string
	Traces                              []id.Trace
	// SpanNames has all names of the counted spans, sorted, if there are two to maxSourceNames.
	SpanNames []string
	// Templates has the IDs of the counted log templates, sorted, if there are several.
	Templates []string
}

// comparison holds the state of one call of Compare.
type comparison struct {
	*Input
	table *identity.Table
	// inScope is nil if all entities are.
	inScope map[*identity.Entity]bool
	// otherTraces has example traces of the routes that are not in scope.
	otherTraces map[id.Trace]bool

	// spans has the rows of the measure SelfTime, and requests the rows of the measure Duration.
	spans, requests, stalled, unfinished, hanging, logs []*row
	// steps and works group the spans.
	steps groups[step]
	works groups[workKey]
	// durations groups the requests with an error by withoutMeasure.
	durations groups[summary.Key]

	// readSenders sets these.
	activities map[*identity.Entity]*activity
	losses     losses

	findings []*Finding
	// facts has the facts of the findings, and the facts without a finding.
	facts []*fact.Fact
}

// Compare returns all findings, most important first. table must have been built from the senders and rows of in.
// It returns a *NoMatchError if in.Scope selects nothing.
func Compare(in *Input, table *identity.Table) ([]*Finding, error) {
	c := &comparison{Input: in, table: table}
	if err := c.compare(); err != nil {
		return nil, err
	}

	return c.findings, nil
}

// compare runs all comparisons. A later one may read the facts of the earlier ones.
func (c *comparison) compare() error {
	if err := c.selectRows(); err != nil {
		return err
	}

	c.steps = groupBy(c.spans, (*row).step)
	c.works = groupBy(c.spans, (*row).work)
	c.durations = groupBy(filter(c.requests, (*row).hasError), withoutMeasure)

	if c.hasBaseline() {
		c.readSenders()
		c.compareTimes()
		c.compareUnfinished()
		c.compareMessages()
		c.compareCounts()
		c.compareMetrics()
	}

	logs := c.unusualLogs()
	c.compareFailures(logs)
	c.reportLogs(logs)
	c.compareStalls()
	c.compareCharges()
	c.reportConditions()
	c.compareRequestMetrics()
	c.reportChanges()

	if c.hasBaseline() {
		c.compareReplicas()
		c.compareEntries()
		c.reportUnchanged()
	}

	if c.IsAlerted {
		c.promoteAlerted()
	}

	c.findings = rank(c.findings)

	return nil
}

// promoteAlerted makes more findings of the selected entities notable, because a rule says that these are not healthy. These findings are
// a smaller slowdown and, for an entity without spans, any shift of a metric.
func (c *comparison) promoteAlerted() {
	var selected []*identity.Entity
	for _, name := range c.Scope.Services {
		selected = append(selected, c.table.Find(name)...)
	}

	for _, f := range c.findings {
		if len(f.Entities) == 0 || !slices.Contains(selected, f.Entities[0]) {
			continue
		}

		isSlower := f.Kind == KindTime && f.Figure.Value >= minAlertedSlowdown*f.Baseline.Value
		f.Notable = f.Notable || isSlower || f.Kind == KindMetric && !f.Entities[0].IsTraced
	}
}

// AppendOtherRoutes appends the notable findings of in without its routes to the findings of in, unless these have one of the same kind
// and entities. The harm to some routes may come from other work in their services.
func AppendOtherRoutes(findings []*Finding, in Input, table *identity.Table) ([]*Finding, error) {
	in.Scope.Routes = nil

	wider, err := Compare(&in, table)
	own := findings

	for _, f := range wider {
		isCovered := slices.ContainsFunc(own, func(other *Finding) bool { return other.Kind == f.Kind && slices.Equal(other.Entities, f.Entities) })

		if f.Notable && !isCovered {
			f.Text = "Outside the affected routes: " + f.Text
			f.Row.Detail = phrase.Join(", ", f.Row.Detail, "outside the affected routes")
			findings = append(findings, f)
		}
	}

	return findings, err
}

func (c *comparison) hasBaseline() bool { return len(c.Baseline) > 0 }

// scale converts a count of the baseline to the length of the period.
func (c *comparison) scale() float64 {
	return c.Period.Duration().Seconds() / cmp.Or(c.Baseline.Duration().Seconds(), 1)
}

// settledShare returns the part of the period whose telemetry has arrived. Absence is evidence only in that part, which excludes
// the outages after which the telemetry has resumed for some time. A system that stays down may still send a late export.
func (c *comparison) settledShare() float64 {
	millis := c.dataEnd() - c.Period.Start

	for _, lost := range c.losses.outages {
		if lost.End+sliceTime.Milliseconds() <= c.dataEnd() {
			millis -= max(0, lost.End-max(lost.Start, c.Period.Start))
		}
	}

	return max(0, float64(millis)/float64(c.Period.End-c.Period.Start))
}

// add adds a finding, and gives its facts what they have in common with it.
func (c *comparison) add(finding *Finding) {
	for _, f := range finding.facts {
		f.Source = cmp.Or(sources[finding.Kind], fact.Spans)
		f.Key = cmp.Or(f.Key, keyOf(f, f.Quote, ""))
		f.Text = cmp.Or(f.Text, finding.Text)
		f.Onset = evidence.Time(finding.Onset)
		f.Size = Size(finding.Kind, finding.Figure, finding.Baseline)
		f.IsMinor = !finding.Notable

		if len(finding.Source.Traces) > 0 {
			f.TraceID = finding.Source.Traces[0].String()
		}

		assignUnnamedCall(f)
	}

	if len(finding.facts) > 0 && finding.Kind != KindUnchanged {
		finding.Key = finding.facts[0].Key
	}

	c.findings = append(c.findings, finding)
	c.facts = append(c.facts, finding.facts...)
}

// sources has the source of the facts of each kind of finding that does not count spans.
var sources = map[Kind]fact.Source{KindLog: fact.Logs, KindReplica: fact.Metrics, KindMetric: fact.Metrics}

// has reports whether any clear fact that has been counted so far matches.
func (c *comparison) has(matches func(*fact.Fact) bool) bool {
	return slices.ContainsFunc(c.facts, func(f *fact.Fact) bool { return f.IsClear() && matches(f) })
}
