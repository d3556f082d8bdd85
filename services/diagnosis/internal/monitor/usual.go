package monitor

import (
	"context"
	"slices"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// maxUsual limits tenantState.usual. The latest elements are kept.
const maxUsual = 8

// read returns the input for req. It includes the baseline of each usual deviation that continues in its range,
// which would otherwise become normal and could then last for any time.
func (m *Monitor) read(ctx context.Context, state *tenantState, req collect.Request, view store.View) (analysis.Input, error) {
	r := req.Range
	var known []incident.Known
	for _, u := range state.usual {
		if u.Window.Fault.Start < r.Start && u.Window.Fault.Overlaps(r) {
			req.Baselines = append(req.Baselines, u.Window.Baseline...)
			req.Services = append(req.Services, u.Impact.Entities...)
			known = append(known, incident.Known{Window: u.Window, Ongoing: true, Entities: u.Impact.Entities})
		}
	}

	in, err := m.deps.Source.Read(ctx, req, view)
	in.Known = append(in.Known, known...)
	return in, err
}

// findUnusual returns the harm in the input that did not also occur at the same time on earlier days. It
// adds those days to the snapshot.
func (m *Monitor) findUnusual(ctx context.Context, state *tenantState, in analysis.Input, model rca.Model) (unusual *rca.Detection, err error) {
	s := in.Snapshot
	all := rca.Detect(s, model, in.Known...)
	if s.Earlier, err = m.deps.Source.Earlier(ctx, s, all.Runs, state.coverage); err != nil {
		return nil, err
	}

	state.usual = slices.DeleteFunc(state.usual, func(u rca.Run) bool { return s.Range.Contains(u.Window.Fault.End) })
	if len(s.Earlier) == 0 {
		return all, nil
	}

	unusual = rca.Detect(s, model, in.Known...)
	for _, i := range all.Runs {
		if i.Ongoing && !anyStartsAt(unusual.Runs, i.Window.Fault.Start) {
			state.usual = append(state.usual, i)
		}
	}

	state.usual = state.usual[max(0, len(state.usual)-maxUsual):]
	return unusual, nil
}

// anyStartsAt reports whether any run has the given start.
func anyStartsAt(runs []rca.Run, start evidence.Time) bool {
	for _, i := range runs {
		if i.Window.Fault.Start == start {
			return true
		}
	}
	return false
}
