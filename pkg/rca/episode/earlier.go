package episode

import (
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// quantity identifies a track across days. It omits instances, which are replaced.
type quantity struct {
	kind                          symptom.Kind
	entity, peer, operation, name string
}

func quantityOf(p *series.Prepared) quantity {
	return quantity{kind: p.Kind, entity: p.Entity, peer: p.Peer, operation: p.Operation, name: p.Name}
}

// earlierDay is the time of the snapshot on an earlier day.
type earlierDay struct {
	*evidence.Earlier
	tracks map[quantity][]*baseline.Track
}

func newEarlierDay(e *evidence.Earlier) earlierDay {
	s := &evidence.Snapshot{Series: e.Series, Templates: e.Templates, Entities: e.Entities, Complete: e.Range.End}
	f := finder{snapshot: s, senders: baseline.NewSenders(s)}
	day := earlierDay{e, map[quantity][]*baseline.Track{}}
	prepared := series.Prepare(s)

	for i := range prepared {
		if p := &prepared[i]; !p.Counted {
			q := quantityOf(p)
			day.tracks[q] = append(day.tracks[q], p.Track(p.Values, p.Harmful))
		}
	}

	errors, ordinary := f.logSeries()
	grid := f.logWindows(ordinary)
	for _, rates := range errors {
		for q, t := range logTracks(grid, rates) {
			day.tracks[q] = append(day.tracks[q], t)
		}
	}
	return day
}

// isUsual reports whether a run repeats what its quantity did at the same time on earlier days.
func (f *finder) isUsual(q quantity, t *baseline.Track, r baseline.Run) bool {
	days := 0
	for _, day := range f.earlier {
		if t.RepeatsOn(day.Earlier, r, f.onset(q.entity, t, r), day.tracks[q]...) {
			days++
		}
	}
	return days >= baseline.MinRepetitions
}
