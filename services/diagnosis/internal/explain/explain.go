// Package explain reads the facts of a group of alerts from the other services, and finds their cause.
package explain

import (
	"cmp"
	"context"
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/query"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// Deps holds the dependencies of an Explainer.
type Deps struct {
	Traces    evidencev1.TraceEvidenceServiceClient
	Logs      evidencev1.LogEvidenceServiceClient
	Facts     *facts.Reader
	Store     *store.Store
	Knowledge *knowledge.Base
}

// Explainer is safe for concurrent use.
type Explainer struct{ deps Deps }

// New returns an Explainer.
func New(deps Deps) *Explainer { return &Explainer{deps: deps} }

// Request describes one incident at one time.
type Request struct {
	// Group has the alerts of the incident. Others has the alerts of the other incidents that are open or have ended recently.
	Group  incident.Group
	Others []incident.Group
	// Time is the end of the latest judged window in Unix milliseconds. Later telemetry is hidden.
	Time int64
	// Impact is the sentence that states the harm.
	Impact string
	// Model has the feedback of users and the outcomes of plans.
	Model cause.Model
	// Previous and Blamed are as in explain.Story.
	Previous string
	Blamed   []explain.Version
}

// Result is the explanation of an incident.
type Result struct {
	Diagnosis result.Diagnosis
	// Scene has the entities, edges, changes, example traces and warnings to which the diagnosis refers.
	Scene *evidence.Snapshot
	// Arguments is the remaining input of the diagnosis. It may be nil.
	Arguments *explain.Arguments
}

// Explain finds the cause of an incident of the context's tenant. It fails if the summaries cannot be read, and adds a warning
// to the scene if other telemetry cannot.
func (e *Explainer) Explain(ctx context.Context, req Request) (*Result, error) {
	i := &query.Incident{Group: query.LatestEpisode(req.Group), Others: req.Others, Time: evidence.Time(req.Time)}
	if !i.HasCause() {
		d := result.Diagnosis{Window: evidence.Window{Fault: i.Fault()}, Verdict: result.Inconclusive}
		return &Result{Diagnosis: d, Scene: &evidence.Snapshot{Range: i.Fault()}}, nil
	}

	story := i.Story(req.Impact)
	story.Previous = req.Previous
	story.Blamed = req.Blamed

	return e.explain(ctx, story, req.Model, selection{
		query: i.Query(), fault: i.Fault(), until: i.Until(), owners: i.Affected(),
		needsExamples: i.WorstEntry() != nil, mayHaveCohort: i.MayHaveCohort(),
	})
}

// ExplainRange ranks the facts of a range for which no alert has fired. services has names or IDs, and may be empty.
func (e *Explainer) ExplainRange(ctx context.Context, r evidence.Range, services []string, m cause.Model) (*Result, error) {
	sel := selection{query: explain.Query{Period: r, Services: services}, fault: r, until: r.End, needsExamples: true}
	return e.explain(ctx, explain.Story{Fault: r}, m, sel)
}

func (e *Explainer) explain(ctx context.Context, story explain.Story, m cause.Model, sel selection) (*Result, error) {
	compared, s, err := e.read(ctx, sel)
	if err != nil {
		return nil, err
	}

	m = e.complete(ctx, m, compared)
	arguments := &explain.Arguments{Story: story, Comparison: *compared, Examples: m.Examples, Outcomes: m.Outcomes}

	return &Result{Diagnosis: explain.Explain(story, compared, s, m), Scene: s, Arguments: arguments}, nil
}

// complete adds the knowledge base to a model, and the sizes of the corrected facts that a comparison has too.
func (e *Explainer) complete(ctx context.Context, m cause.Model, compared *explain.Comparison) cause.Model {
	m.Knowledge = cmp.Or(m.Knowledge, e.deps.Knowledge)
	m.Examples = slices.Clone(m.Examples)

	for n, example := range m.Examples {
		if !slices.ContainsFunc(compared.Facts, func(f *fact.Fact) bool { return slices.Contains(example.Keys, f.Key) }) {
			continue
		}

		// Without its incident, a correction has no sizes, and only needs a notable fact.
		if record, err := e.deps.Store.Get(tenant.FromContext(ctx), example.IncidentID); err == nil {
			m.Examples[n].Sizes = sizesOf(record.GetIncident().GetDifference())
		}
	}

	return m
}

// sizesOf returns the size of the most important fact with each key.
func sizesOf(d *diagnosisv1.Difference) map[string]float64 {
	figure := func(f *diagnosisv1.Figure) diff.Figure { return diff.Figure{Value: f.GetValue(), Total: f.GetTotal()} }
	sizes := map[string]float64{}

	for _, f := range slices.Backward(d.GetFacts()) {
		sizes[f.GetKey()] = diff.Size(diff.Kind(f.GetKind()), figure(f.GetFigure()), figure(f.GetBaselineFigure()))
	}

	return sizes
}
