// Package explain reads the facts of a group of alerts from the other services, and finds their cause.
package explain

import (
	"context"

	"github.com/triflow/triflow/pkg/cause"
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
	// Group has the alerts of the incident. Others has those of the other incidents that are open or have ended recently.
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

// Explain finds the cause of an incident of the context's tenant.
func (*Explainer) Explain(_ context.Context, req Request) (*Result, error) {
	lead := req.Group.Lead()
	first := result.Cause{Entity: lead.OwnerID, Kind: knowledge.Unknown, Mechanism: knowledge.Unknown, Title: lead.OwnerID + " is harmed"}

	return &Result{Diagnosis: result.Diagnosis{Verdict: result.Inconclusive, Causes: []result.Cause{first}}, Scene: &evidence.Snapshot{}}, nil
}
