package explain

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

// namingPeriod is the time whose telemetry names the entities of edits.
const namingPeriod = 2 * time.Minute

// Edits returns the edits that the Kubernetes watcher has reported for the context's tenant, with their entities. It returns
// none unless a range has one, and otherwise may include earlier edits.
func (e *Explainer) Edits(ctx context.Context, r evidence.Range) ([]evidence.Edit, error) {
	var in scene.Input
	if err := e.readEvents(ctx, r, &in); err != nil || len(in.Watched.Edits) == 0 {
		return nil, err
	}

	latest := evidence.Range{Start: r.End.Add(-namingPeriod), End: r.End}

	_, s, err := e.read(ctx, selection{query: explain.Query{Period: latest}, fault: r, until: r.End})
	if err != nil {
		return nil, err
	}

	return s.Edits, nil
}
