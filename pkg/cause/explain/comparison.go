package explain

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/security/redact"
)

// Query selects a period and a scope of package diff.
type Query struct {
	Period evidence.Range `json:"period"`
	// Services has IDs, and Routes has span names. An empty list selects all.
	Services []string `json:"services,omitempty"`
	Routes   []string `json:"routes,omitempty"`
	// IncludesSystem is as in diff.Scope.
	IncludesSystem bool `json:"includesSystem,omitempty"`
}

// Equal reports whether two queries select the same facts.
func (q Query) Equal(other Query) bool {
	hasSameScope := slices.Equal(q.Services, other.Services) && slices.Equal(q.Routes, other.Routes) && q.IncludesSystem == other.IncludesSystem
	return q.Period == other.Period && hasSameScope
}

// Comparison is the result of package diff for a query. Its entities are those of the identity table. It is immutable.
type Comparison struct {
	Query Query `json:"query"`
	cause.Input
	Aliases []Alias `json:"aliases,omitempty"`
	// Measured has the entities whose requests have metrics.
	Measured map[string]bool `json:"measured,omitempty"`
	// Instances has the latest instance ID of each replica.
	Instances map[string]string `json:"instances,omitempty"`
	// Baseline is the time with which the period was compared. It may be empty.
	Baseline []evidence.Range `json:"baseline,omitempty"`
}

// Resolve returns the entity that an ID means in the calls of caller, which may be empty.
func (c *Comparison) Resolve(id, caller string) string {
	for _, a := range c.Aliases {
		if a.Alias == id && (a.Caller == "" || a.Caller == caller) {
			return a.ID
		}
	}

	return id
}

// Alias is another ID of an entity.
type Alias struct {
	ID    string `json:"id"`
	Alias string `json:"alias"`
	// Caller is set if the alias has this meaning only in the calls of one service, as the name of a store without an address has.
	Caller string `json:"caller,omitempty"`
}

// minFactPeriod is the shortest time that is compared with a baseline.
const minFactPeriod = 30 * time.Second

// FactPeriod returns the part of a fault whose facts are ranked. After its first minute, that part grows in a few steps,
// so that a source can keep its answers.
func FactPeriod(fault evidence.Range) evidence.Range {
	length := min(max(fault.Duration(), minFactPeriod), time.Minute)

	for _, step := range []time.Duration{90 * time.Second, 2 * time.Minute, 3 * time.Minute, 5 * time.Minute} {
		if step <= fault.Duration() {
			length = step
		}
	}

	return evidence.Range{Start: fault.Start, End: fault.Start.Add(length)}
}

// maxRanked limits the facts of a comparison that are ranked. The most important ones come first.
const maxRanked = 200

// NewComparison converts the result of diff.Compare, and masks its credentials.
func NewComparison(q Query, in *diff.Input, facts []*diff.Fact, table *identity.Table) *Comparison {
	out := &Comparison{Query: q, Aliases: storeAliases(in, table), Instances: instancesByReplica(in)}
	out.Entities = map[string]cause.Entity{}

	for _, e := range table.Entities() {
		described := cause.Entity{Kind: evidence.EntityKind(e.Kind), IsTraced: e.IsTraced, IsUnnamed: e.IsUnnamed()}

		for _, used := range slices.SortedFunc(maps.Keys(e.Dependencies), identity.Compare) {
			described.Dependencies = append(described.Dependencies, used.ID())
		}

		for _, alias := range slices.Sorted(maps.Keys(e.Aliases)) {
			out.Aliases = append(out.Aliases, Alias{ID: e.ID(), Alias: alias})
		}

		out.Entities[e.ID()] = described
	}

	addSenders(out, in, table)

	for _, r := range in.Baseline {
		out.Baseline = append(out.Baseline, evidence.Range{Start: evidence.Time(r.Start), End: evidence.Time(r.End)})
	}

	// Without a baseline, usual errors would count as harm.
	if len(in.Baseline) == 0 {
		return out
	}

	for n, f := range facts {
		for i := range f.Symptoms {
			if n < maxRanked || f.Kind == diff.KindUnchanged {
				out.Facts = append(out.Facts, toRanked(f, &f.Symptoms[i], out.Instances))
			}
		}
	}

	return out
}

// addSenders records which entities send metrics, and which of these measure their requests.
func addSenders(out *Comparison, in *diff.Input, table *identity.Table) {
	for _, s := range in.Senders {
		if id := table.Sender(s.Service.ID(), s.Replica()).ID(); s.Signal == entity.Metrics && slices.ContainsFunc(s.Windows, in.Period.Contains) {
			e := out.Entities[id]
			e.SendsMetrics = true
			out.Entities[id] = e
		}
	}

	out.Measured = map[string]bool{}

	for _, m := range in.Metrics {
		if class := m.Meaning.Class; !m.Meaning.Client && (class == semantics.Latency || class == semantics.Errors || m.Meaning.HasOutcome) {
			out.Measured[table.Sender(m.Service, m.Replica).ID()] = true
		}
	}
}

// storeAliases returns the entity that each service means by the peers of its calls.
func storeAliases(in *diff.Input, table *identity.Table) (aliases []Alias) {
	isListed := map[Alias]bool{}

	for _, r := range slices.Concat(in.Rows, in.BaselineRows) {
		if r.Peer.ID == "" || r.Peer.Address != "" || r.Callee.Service != "" {
			continue
		}

		callee := table.Callee(&r.Key)
		if callee == nil || callee.ID() == r.Peer.ID {
			continue
		}

		if a := (Alias{ID: callee.ID(), Alias: r.Peer.ID, Caller: r.Service}); !isListed[a] {
			isListed[a] = true
			aliases = append(aliases, a)
		}
	}

	return aliases
}

// instancesByReplica returns the latest instance ID of each replica. Plans and changes refer to instances.
func instancesByReplica(in *diff.Input) map[string]string {
	instances, latest := map[string]string{}, map[string]int64{}

	for _, s := range in.Senders {
		if replica := s.Replica(); len(s.Windows) > 0 && s.Instance != "" && slices.Max(s.Windows) > latest[replica] {
			instances[replica] = s.Instance
			latest[replica] = slices.Max(s.Windows)
		}
	}

	return instances
}

func toRanked(f *diff.Fact, s *diff.Symptom, instances map[string]string) *fact.Fact {
	out := &fact.Fact{
		Source: fact.Spans, Symptom: fact.Symptom(s.Name), Entity: s.Entity.ID(), Caller: idOf(s.Caller), Key: s.Key(),
		Harm: max(0, s.Harm), Strength: min(max(0, s.Strength), 1), Onset: evidence.Time(f.Onset), FailedSeconds: s.FailedSeconds,
		Text: redact.Telemetry(cmp.Or(s.Text, f.Text)), Quote: redact.Telemetry(quoteOf(s)),
		Confined: idOf(s.Confined), Version: s.Version, Versions: s.Versions, IsSequential: s.IsSequential,
		Size: diff.Size(f.Kind, f.Figure, f.Baseline), IsMinor: !f.Notable, IsEarly: s.IsEarly, MayBeIdle: s.MayBeIdle,
	}

	if s.Step != nil {
		out.Step = new(*s.Step)
		out.Step.Name = redact.Telemetry(s.Step.Name)
	}
	if s.Replica != "" {
		out.Replica = cmp.Or(instances[s.Replica], s.Replica)
	}
	if len(f.Source.Traces) > 0 {
		out.TraceID = f.Source.Traces[0].String()
	}

	for _, e := range s.Mentions {
		out.Mentions = append(out.Mentions, e.ID())
	}

	switch f.Kind {
	case diff.KindLog:
		out.Source = fact.Logs
	case diff.KindReplica:
		out.Source = fact.Metrics
	case diff.KindMetric:
		out.Source = fact.Metrics
		out.Series = toSeries(out.Entity, s.Metric)
		out.Symptom = metricSymptom(s)
		out.IsGuessed = s.Metric.Meaning.Guessed()
		out.IsSaturated = s.IsSaturated
	}

	return out
}

// quoteOf prefers the related message of a symptom, unless that lacks the reason that its own message gives.
func quoteOf(s *diff.Symptom) string {
	givesReason := fact.Specificity(s.Quote) == fact.ReasonText && strings.Contains(s.Quote, " ")
	if s.Related == "" || givesReason && !strings.Contains(s.Related, s.Quote) {
		return s.Quote
	}

	return s.Related
}

// idOf returns "" for nil.
func idOf(e *identity.Entity) string {
	if e == nil {
		return ""
	}

	return e.ID()
}

// metricSymptoms has the symptom of each class of metrics with a meaning for a fault type.
var metricSymptoms = map[string]fact.Symptom{
	string(semantics.Latency): fact.Latency, string(semantics.Errors): fact.Errors, string(semantics.Availability): fact.Errors,
	string(semantics.Traffic): fact.TrafficUp, string(semantics.CPU): fact.CPU, string(semantics.Memory): fact.Memory,
	string(semantics.Disk): fact.Disk, string(semantics.Network): fact.Network, string(semantics.Pool): fact.PoolWait,
	string(semantics.Lag): fact.Lag, diff.HeldLocks: diff.HeldLocks, diff.InProgress: diff.InProgress,
}

func metricSymptom(s *diff.Symptom) fact.Symptom {
	// An entity that does not answer its exporter is as silent as one that stops sending.
	if state := fact.Symptom(s.Name); s.IsState && (state == fact.Unreachable || state == fact.FailedScrapes) {
		return fact.Silence
	}

	isOfCallee := s.Metric.Meaning.Client && s.Name != string(semantics.Pool)
	repeatsSpans := s.Entity.IsTraced && s.Name == string(semantics.Traffic)

	if isOfCallee || repeatsSpans {
		return fact.Metric
	}
	if s.IsState {
		return fact.Symptom(s.Name)
	}

	return cmp.Or(metricSymptoms[s.Name], fact.Metric)
}

func toSeries(id string, m *diff.Metric) *evidence.Series {
	s := &evidence.Series{
		Entity: id, Source: evidence.Metrics, Name: m.Name, Unit: m.Unit, Meaning: m.Meaning, Rate: m.IsRate, Values: m.Values,
		Attributes: map[string]string{},
	}

	for key, value := range m.Attributes {
		s.Attributes[key] = redact.Attribute(key, value)
	}

	for _, t := range m.Times {
		s.Times = append(s.Times, evidence.Time(t))
	}

	return s
}
