package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Symptoms that the knowledge base defines.
const (
	heldLocks   symptom.Kind = "held_locks"
	poolTimeout symptom.Kind = "pool_timeout"
)

// addLocks attributes a full pool to a database whose locks began with the fault. Blocked queries keep their
// connections, and the metrics of their client do not count them until they end.
func addLocks(g *faulttype.Graph) {
	for _, o := range observeLocks(g) {
		database := g.Node(o.Entity)

		beganWithFault := o.Onset.Sub(g.Window.Fault.Start).Abs() <= baseline.Smoothing+faulttype.Interval(o.Series)
		if o.Strength < faulttype.PresentStrength || !beganWithFault || !database.Has(o.Kind) {
			continue
		}

		for _, client := range g.Nodes {
			if client.Kind != evidence.Service || !client.Has(symptom.PoolWait, poolTimeout) {
				continue
			}

			// The metrics of a pool rarely have the address of its database.
			if !slices.ContainsFunc(client.Callees, func(n *faulttype.Node) bool { return n.Kind == evidence.Database }) {
				g.AddEdge(client, database)
			}
			if !slices.Contains(client.Callees, database) {
				continue
			}

			client.Victim = true
			o.Kind = heldLocks
			o.Score = faulttype.ClearScore
			g.AddFinding(database, o)
		}
	}
}

// observeLocks tests only the metrics of locks, because any other metric of a database can deviate more.
func observeLocks(g *faulttype.Graph) []symptom.Observation {
	locks := evidence.Snapshot{Entities: g.Snapshot.Entities}

	for i := range g.Snapshot.Series {
		if s := &g.Snapshot.Series[i]; s.Signal == "" && s.MetricMeaning().Locks {
			locks.Series = append(locks.Series, *s)
		}
	}
	return series.Observe(&locks, series.Prepare(&locks), g.Window)
}
