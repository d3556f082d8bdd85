package pipeline

import "github.com/triflow/triflow/services/ingestion/internal/pipeline/record"

// groupEditor edits resources, scopes and metrics.
type groupEditor interface {
	// edit modifies g, a copy of the group at the given level and index. ok is false if a limit was
	// reached.
	edit(r *run, level int, at int32, g *record.Group) (changed, ok bool)
}

// regroup applies ed to a group and its ancestors and returns the index of the result. Groups are
// copied on write, so other pipelines are unaffected. Each group is edited once per stage.
func (r *run) regroup(level int, at int32, ed groupEditor) (to int32, ok bool) {
	if to, ok := r.moved[level][at]; ok {
		return to, true
	}
	g := r.batch.Levels[level][at]
	parent := g.Parent
	if level > 0 {
		if parent, ok = r.regroup(level-1, g.Parent, ed); !ok {
			return 0, false
		}
	}
	changed, ok := ed.edit(r, level, at, &g)
	if !ok {
		return 0, false
	}
	to = at
	if changed || parent != g.Parent {
		g.Parent = parent
		to = int32(len(r.batch.Levels[level]))
		r.batch.Levels[level] = append(r.batch.Levels[level], g)
	}
	if r.moved[level] == nil {
		r.moved[level] = map[int32]int32{}
	}
	r.moved[level][at] = to
	return to, true
}
