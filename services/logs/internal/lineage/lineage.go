// Package lineage maps the template IDs of stored records to current templates.
//
// Records are immutable, but their template can be merged into another or evicted, which moves its
// count to the overflow template. An evicted template can be created again with the same ID, so the
// mapping also depends on the sequence number of the record.
package lineage

import (
	"github.com/triflow/triflow/pkg/logmining/drain"
)

// Table holds the IDs of one miner that are in use. It is immutable.
type Table struct {
	Other   drain.ID
	Entries map[drain.ID]Entry
}

// Entry describes the records that are stored under one ID.
type Entry struct {
	Current drain.ID
	// Since is the lowest record number that belongs to Current.
	Since uint64
}

// Resolve returns the current template of the record with the given ID and sequence number.
func (t Table) Resolve(stored drain.ID, number uint64) drain.ID {
	if e, ok := t.Entries[stored]; ok && number >= e.Since {
		return e.Current
	}
	if _, ok := t.Entries[t.Other]; !ok { // nothing was evicted, so the record is newer than the table
		return stored
	}
	return t.Other
}

// Move states that the earlier records of one template now belong to another.
type Move struct {
	From, To drain.ID
}

// Tracker maintains the Table of a miner. It is not safe for concurrent use.
type Tracker struct {
	miner *drain.Miner
	table Table
	byID  map[drain.ID]*drain.Template // as of the last Update, including aliases
}

// NewTracker returns a tracker for a miner and the table that was stored with its templates.
func NewTracker(miner *drain.Miner, table Table) *Tracker {
	return &Tracker{miner: miner, table: table, byID: index(miner)}
}

// Table returns the table as of the last Update.
func (t *Tracker) Table() Table { return t.table }

// Template returns the template with the given current or merged ID, or nil.
func (t *Tracker) Template(id drain.ID) *drain.Template { return t.byID[id] }

// Result is the outcome of an Update.
type Result struct {
	// IDs holds the current template of each line.
	IDs []drain.ID
	// Moves affects only the records of earlier updates. Evictions come first, because an
	// evicted ID can be the target of a merge.
	Moves []Move
	// Changed reports whether the table was replaced.
	Changed bool
}

// Update takes the results of Miner.Add and the IDs that the miner has removed since the last call.
// The lines must be stored under the returned IDs, with record numbers from first on.
func (t *Tracker) Update(lines []*drain.Template, removed []drain.ID, first uint64) Result {
	// Pointers distinguish the templates that had the same ID at different times.
	created := map[drain.ID]*drain.Template{}
	for _, template := range lines {
		if t.byID[template.ID] != template {
			created[template.ID] = template
		}
	}

	r := Result{IDs: make([]drain.ID, len(lines)), Changed: len(created)+len(removed) > 0}
	if r.Changed {
		t.byID = index(t.miner)
		r.Moves = t.rebuild(created, first)
	}

	for i, template := range lines {
		r.IDs[i] = t.table.Other
		if current, last := t.byID[template.ID], created[template.ID]; current != nil && (last == nil || last == template) {
			r.IDs[i] = current.ID
		}
	}
	return r
}

func (t *Tracker) rebuild(created map[drain.ID]*drain.Template, first uint64) []Move {
	var evictions, merges []Move
	entries := make(map[drain.ID]Entry, len(t.byID))

	for template := range t.miner.All {
		entries[template.ID] = Entry{template.ID, first}
	}

	for id, e := range t.table.Entries {
		to := t.table.Other
		if current := t.byID[id]; current != nil && created[id] == nil {
			to = current.ID
			entries[id] = Entry{to, e.Since}
		}

		switch {
		case id != e.Current || id == to:
		case to == t.table.Other:
			evictions = append(evictions, Move{id, to})
		default:
			merges = append(merges, Move{id, to})
		}
	}

	t.table.Entries = entries
	return append(evictions, merges...)
}

func index(m *drain.Miner) map[drain.ID]*drain.Template {
	byID := make(map[drain.ID]*drain.Template, m.Len())
	for t := range m.All {
		byID[t.ID] = t
		for _, alias := range t.Aliases {
			byID[alias] = t
		}
	}
	return byID
}
