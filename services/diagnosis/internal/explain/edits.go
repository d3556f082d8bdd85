package explain

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

// namingPeriod is the time whose telemetry names the entities of a scene.
const namingPeriod = 2 * time.Minute

// Edits returns the edits that the Kubernetes watcher has reported for the context's tenant, with their entities. It returns
// none unless a range has one, and otherwise may include earlier edits.
func (e *Explainer) Edits(ctx context.Context, r evidence.Range) ([]evidence.Edit, error) {
	var in scene.Input
	if err := e.readEvents(ctx, r, &in); err != nil || len(in.Watched.Edits) == 0 {
		return nil, err
	}

	s, err := e.Scene(ctx, r)
	if err != nil {
		return nil, err
	}

	return s.Edits, nil
}

// Scene returns the entities, changes and edits of a range of the context's tenant, without traces. The error is NOT_FOUND if
// the end of the range has no telemetry.
func (e *Explainer) Scene(ctx context.Context, r evidence.Range) (*evidence.Snapshot, error) {
	latest := evidence.Range{Start: r.End.Add(-namingPeriod), End: r.End}

	_, s, err := e.read(ctx, selection{query: explain.Query{Period: latest}, fault: r, until: r.End})
	if err != nil {
		return nil, err
	}

	s.Traces = nil

	return s, nil
}
