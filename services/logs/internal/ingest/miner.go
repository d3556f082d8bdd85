package ingest

import (
	"iter"
	"maps"
	"time"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/logmining/novelty"
	"github.com/triflow/triflow/services/logs/internal/lineage"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// miner holds the templates of one service. It is not safe for concurrent use.
type miner struct {
	*drain.Miner
	service string
	lineage *lineage.Tracker
	warmup  novelty.Warmup
	// evaluated is set if no line was added since the last search for new templates.
	evaluated bool
	// delay is the receive time minus the event time of the last line.
	delay time.Duration
}

func newMiner(service string, limits drain.Limits, templates []drain.Template, h logstore.History) *miner {
	m := drain.New(service, limits)
	for _, t := range templates {
		m.Restore(t)
	}

	table := lineage.Table{Other: drain.OtherID(service), Entries: h.Lineage}
	return &miner{Miner: m, service: service, lineage: lineage.NewTracker(m, table), warmup: h.Warmup}
}

// lookup yields the templates with the given current or merged IDs, or all if there are no IDs.
func (m *miner) lookup(ids []drain.ID) iter.Seq[*drain.Template] {
	if len(ids) == 0 {
		return m.All
	}

	found := map[*drain.Template]bool{}
	for _, id := range ids {
		if t := m.lineage.Template(id); t != nil {
			found[t] = true
		}
	}
	return maps.Keys(found)
}

// miningTask is the part of a commit that belongs to one miner.
type miningTask struct {
	lines []*line
	ids   []*drain.ID // destination of the template of each line

	// Results.
	changed []drain.Template
	removed []drain.ID
	moves   []lineage.Move
	history *logstore.History // nil if unchanged
}

// run mines the lines of a task. first is the lowest record number of the commit.
func (m *miner) run(task *miningTask, first uint64) {
	templates, warming := make([]*drain.Template, len(task.lines)), false
	for i, l := range task.lines {
		templates[i] = m.Add(l.Line)
		warming = m.warmup.Observe(l.Time) || warming
	}

	task.changed, task.removed = m.Changed()
	result := m.lineage.Update(templates, task.removed, first)
	for i, id := range result.IDs {
		*task.ids[i] = id
	}

	task.moves, m.evaluated = result.Moves, false
	if result.Changed || warming {
		task.history = &logstore.History{Lineage: m.lineage.Table().Entries, Warmup: m.warmup}
	}
}
