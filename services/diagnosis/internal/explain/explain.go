// Package explain reads the facts of a group of alerts from the other services, and finds their cause.
package explain

import (
	"cmp"
	"context"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// Deps holds the dependencies of an Explainer.
type Deps struct {
	Clients   collect.Clients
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
}

// Result is the explanation of an incident.
type Result struct {
	Diagnosis result.Diagnosis
	// Scene has the entities, edges, changes, example traces and warnings to which the diagnosis refers.
	Scene *evidence.Snapshot
}

// Explain finds the cause of an incident of the context's tenant. It fails if the summaries cannot be read, and adds a warning
// to the scene if other telemetry cannot.
func (e *Explainer) Explain(ctx context.Context, req Request) (*Result, error) {
	i := &explain.Incident{Group: req.Group, Others: req.Others, Time: evidence.Time(req.Time), Impact: req.Impact}

	compared, s, err := e.read(ctx, selection{
		query: i.Query(), fault: i.Fault(), until: i.Until(), owners: i.Affected(), needsTraces: i.WorstEntry() != nil,
	})
	if err != nil {
		return nil, err
	}

	return &Result{Diagnosis: explain.Explain(i, compared, s, e.withKnowledge(req.Model)), Scene: s}, nil
}

// ExplainRange ranks the facts of a range for which no alert has fired. services has names or IDs, and may be empty.
func (e *Explainer) ExplainRange(ctx context.Context, r evidence.Range, services []string, m cause.Model) (*Result, error) {
	compared, s, err := e.read(ctx, selection{query: explain.Query{Period: r, Services: services}, fault: r, until: r.End, needsTraces: true})
	if err != nil {
		return nil, err
	}

	return &Result{Diagnosis: explain.Range(compared, s, e.withKnowledge(m)), Scene: s}, nil
}

func (e *Explainer) withKnowledge(m cause.Model) cause.Model {
	m.Knowledge = cmp.Or(m.Knowledge, e.deps.Knowledge)
	return m
}
