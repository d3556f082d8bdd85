// Package analysis ranks the causes of an incident and gathers their evidence. It reads explicit time
// ranges, so the result does not depend on when it runs.
//
// Ranking uses the service graph from before the incident, because a fault can remove edges. A
// missing symptom counts against a cause only if its series was evaluated.
package analysis

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/peers"
)

// Input describes an incident with the timestamps of its telemetry.
type Input struct {
	// Start is the start of the first symptom, and End the end of the data to consider.
	Start, End time.Time
	// LatestStart is the start of the incident on the clock that is furthest ahead.
	LatestStart time.Time
	// Members are the anomalies of the incident, and Others those that occurred at the same time.
	Members, Others []*anomalyv1.Anomaly
}

// Analyzer finds causes. It is safe for concurrent use.
type Analyzer struct {
	peers     *peers.Client
	maxCauses int
	log       *slog.Logger
}

// New returns an Analyzer that reports up to maxCauses causes.
func New(client *peers.Client, maxCauses int, log *slog.Logger) *Analyzer {
	return &Analyzer{client, maxCauses, log}
}

// observations holds the data from which causes and evidence are derived.
type observations struct {
	Input
	graph    *cause.Graph
	symptoms map[cause.Symptom]bool               // observable symptoms, and whether each is present
	present  map[cause.Symptom]*anomalyv1.Anomaly // the strongest anomaly of each present symptom
}

// Causes returns the causes of an incident of the tenant of ctx, most probable first. It fails if the
// graph or the series cannot be read, and omits traces and logs that cannot. Evidence refers to log
// templates by ID and contains no log text.
func (an *Analyzer) Causes(ctx context.Context, in Input) (causes []*diagnosisv1.Cause, err error) {
	o := &observations{Input: in, present: map[cause.Symptom]*anomalyv1.Anomaly{}}
	if o.graph, err = an.peers.Graph(ctx, in.Start.Add(-peers.GraphWindow), in.LatestStart); err != nil {
		return nil, err
	}
	if o.symptoms, err = an.observableSymptoms(ctx, in); err != nil {
		return nil, err
	}
	for _, a := range slices.Concat(in.Members, in.Others) {
		if s, ok := cause.Increase(a); ok && a.GetScore() > o.present[s].GetScore() {
			o.present[s], o.symptoms[s] = a, true
		}
	}
	suspects := o.suspects()
	if causes, err = an.buildCauses(ctx, o, suspects[:min(len(suspects), an.maxCauses)]); err != nil && ctx.Err() == nil {
		an.log.Warn("incident evidence is incomplete", "tenant", tenant.FromContext(ctx), "error", err)
	}
	return causes, ctx.Err()
}
