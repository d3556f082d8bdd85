package facts

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/statement"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxEntities limits Difference.entities, and maxRelations the aliases and the dependencies of each.
	maxEntities  = 50
	maxRelations = 20
)

func (in *reading) toProto(facts []*diff.Finding, chart *diff.Chart) *diagnosisv1.Difference {
	out := &diagnosisv1.Difference{
		Period: periodToProto(in.Period), Summary: in.summarize(facts), OmittedFacts: int32(len(facts) - len(chart.Findings)), Warnings: in.warnings,
		Services: in.Scope.Services, Routes: in.Scope.Routes, Environment: in.Scope.Environment,
		Axis: &diagnosisv1.Axis{StartTime: timestamp(chart.Start), StepSeconds: int32(chart.Step.Seconds()), Steps: int32(chart.Steps())},
	}
	if in.endsEarly {
		out.Summary = "There is no telemetry after " + formatTime(in.Period.End) + ". Until then: " + out.GetSummary()
	}

	for _, r := range in.Baseline {
		out.Baseline = append(out.Baseline, periodToProto(r))
	}

	var named []*identity.Entity

	for _, f := range chart.Findings {
		out.Facts = append(out.Facts, factToProto(f))
		named = append(named, f.Entities...)
	}

	for _, f := range chart.Flows {
		out.Flows = append(out.Flows, flowToProto(f))
		named = append(named, f.Entity)
	}

	for _, e := range withDependencies(named) {
		out.Entities = append(out.Entities, entityToProto(e))
	}

	return out
}

// withDependencies returns the entities of Difference.entities.
func withDependencies(named []*identity.Entity) (distinct []*identity.Entity) {
	var used []*identity.Entity

	for _, e := range named {
		used = append(used, slices.SortedFunc(maps.Keys(e.Dependencies), identity.Compare)...)
	}

	for _, e := range slices.Concat(named, used) {
		if len(distinct) < maxEntities && !slices.Contains(distinct, e) {
			distinct = append(distinct, e)
		}
	}

	return distinct
}

func entityToProto(e *identity.Entity) *diagnosisv1.ComparedEntity {
	aliases := slices.Sorted(maps.Keys(e.Aliases))
	if e.PeerID != "" { // the cause of an incident has this ID
		aliases = slices.Insert(aliases, 0, e.PeerID)
	}

	out := &diagnosisv1.ComparedEntity{Id: e.ID(), Name: e.Label, Kind: e.Kind, Aliases: aliases[:min(len(aliases), maxRelations)]}

	for _, used := range slices.SortedFunc(maps.Keys(e.Dependencies), identity.Compare) {
		if len(out.GetDependencies()) < maxRelations {
			out.Dependencies = append(out.Dependencies, used.Label)
		}
	}

	return out
}

func (in *reading) summarize(facts []*diff.Finding) string {
	notable := 0

	for _, f := range facts {
		if f.Notable {
			notable++
		}
	}

	switch {
	case len(in.Baseline) == 0 && len(facts) == 0:
		return "There is no baseline, and the period has no failures or error logs."
	case len(in.Baseline) == 0:
		return "There is no baseline, so all failures and error logs are listed."
	case notable == 0:
		return "Nothing notable differs."
	case notable == 1:
		return "1 notable difference."
	}

	return fmt.Sprintf("%d notable differences.", notable)
}

func factToProto(f *diff.Finding) *diagnosisv1.Fact {
	out := &diagnosisv1.Fact{
		Kind: diagnosisv1.FactKind(f.Kind), Text: redact.Telemetry(f.Text), Notable: f.Notable, Key: f.Key, Row: rowToProto(f.Row),
		Figure:         &diagnosisv1.Figure{Value: f.Figure.Value, Total: f.Figure.Total},
		BaselineFigure: &diagnosisv1.Figure{Value: f.Baseline.Value, Total: f.Baseline.Total},
		Source: &diagnosisv1.FactSource{
			ServiceId: f.Source.Service, SpanName: redact.Telemetry(f.Source.SpanName), TemplateId: f.Source.Template, Metric: f.Source.Metric,
			TemplateIds: f.Source.Templates,
		},
	}

	for _, name := range f.Source.SpanNames {
		out.Source.SpanNames = append(out.Source.SpanNames, redact.Telemetry(name))
	}

	if f.Onset != 0 {
		out.OnsetTime = timestamp(f.Onset)
	}

	for _, e := range f.Entities {
		out.EntityIds = append(out.EntityIds, e.ID())
	}

	for _, t := range f.Source.Traces {
		out.Source.TraceIds = append(out.Source.TraceIds, t.String())
	}

	return out
}

func rowToProto(r diff.Row) *diagnosisv1.FactRow {
	out := &diagnosisv1.FactRow{
		Entity: r.Entity, Signal: redact.Telemetry(r.Signal), Detail: redact.Telemetry(r.Detail), Quote: redact.Telemetry(r.Quote),
		Before: redact.Telemetry(r.Before), Now: redact.Telemetry(r.Now), Tone: diagnosisv1.Tone(r.Tone),
	}

	// Credentials are recognized by their context, so a message is masked before it is cut.
	if r.IsMessage {
		out.Quote = phrase.Innermost(statement.MaskIn(out.GetQuote()))
	}
	if s := r.Series; s != nil {
		out.Series = &diagnosisv1.Sparkline{Values: s.Values, Totals: s.Totals, Level: s.IsLevel}
	}

	return out
}

func flowToProto(f *diff.Flow) *diagnosisv1.Flow {
	out := &diagnosisv1.Flow{
		EntityId: f.Entity.ID(), Route: redact.Telemetry(f.Route), Noun: f.Noun, Statuses: f.Statuses, Steady: f.IsSteady,
		Counts: countsToProto(f.Now), BaselineCounts: countsToProto(f.Before),
		Totals: f.Totals, Slow: f.Slow, Failed: f.Failed, MeanSeconds: f.MeanSeconds,
	}
	if f.Caller != nil {
		out.CallerId = f.Caller.ID()
	}

	return out
}

func countsToProto(c diff.FlowCounts) *diagnosisv1.FlowCounts {
	return &diagnosisv1.FlowCounts{Total: c.Total, Failed: c.Failed, Slow: c.Slow, MeanSeconds: c.MeanSeconds}
}

func periodToProto(r summary.Range) *diagnosisv1.Period {
	return &diagnosisv1.Period{StartTime: timestamp(r.Start), EndTime: timestamp(r.End)}
}

func timestamp(ms int64) *timestamppb.Timestamp { return timestamppb.New(time.UnixMilli(ms)) }
