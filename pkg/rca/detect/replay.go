package detect

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"fmt"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// Resume returns the state from which the ledger of a snapshot is judged: its checkpoint, or else a new state.
func Resume(snapshot *evidence.Snapshot) *State {
	s, err := Decode(snapshot.Checkpoint)
	if err != nil {
		return NewState() // the service validates a checkpoint when it loads it
	}
	return s
}

// Advance steps through the windows of a snapshot that follow s.Time and end by a time. dismissed is as in Window.
func (s *State) Advance(snapshot *evidence.Snapshot, until evidence.Time, dismissed []incident.Known) (events []Event) {
	entries := make([]Entry, len(snapshot.Entries))

	var times []evidence.Time
	var complete evidence.Time

	for i := range snapshot.Entries {
		e := &snapshot.Entries[i]
		from, to := (&evidence.Series{Times: e.Times}).Bounds(evidence.Range{Start: s.Time, End: until})

		entries[i] = Entry{Entry: e, Index: from, Owners: harm.ByOwner(e)}
		times = evidence.Union(times, e.Times[from:to])

		if len(e.Times) > 0 {
			complete = max(complete, e.Times[len(e.Times)-1])
		}
	}

	complete = min(complete, cmp.Or(snapshot.Complete, complete))
	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Entity, b.Entity) })

	metered := s.readMetrics(snapshot, until)
	times = evidence.Union(times, slices.Sorted(maps.Keys(metered)))

	changes := snapshot.Changes
	w := Window{Dismissed: dismissed}

	for _, end := range times {
		w.End = end
		w.Age = complete.Sub(end)
		w.Entries = w.Entries[:0]
		w.Metered = metered[end]
		w.Changes = w.Changes[:0]

		for i := range entries {
			if e := &entries[i]; e.Index < len(e.Times) && e.Times[e.Index] == end {
				w.Entries = append(w.Entries, *e)
				e.Index++
			}
		}

		for ; len(changes) > 0 && changes[0].Time <= end; changes = changes[1:] {
			if changes[0].Time > s.Time {
				w.Changes = append(w.Changes, changes[0])
			}
		}

		events = append(events, s.Step(w)...)
	}

	return events
}

// readMetrics returns the windows of request metrics that follow s.Time and end by a time, by their ends.
func (s *State) readMetrics(snapshot *evidence.Snapshot, until evidence.Time) map[evidence.Time][]Entry {
	windows := map[evidence.Time][]Entry{}

	for _, e := range s.Meter.Read(snapshot, evidence.Range{Start: s.Time, End: until}) {
		owners := harm.ByOwner(&e.Entry)

		for i, end := range e.Times {
			windows[end] = append(windows[end], Entry{Entry: &e.Entry, Index: i, Owners: owners, Step: e.Periods[i], Coverage: e.Coverage[i]})
		}
	}
	return windows
}

// Encode returns s as a checkpoint.
func (s *State) Encode() ([]byte, error) {
	var checkpoint bytes.Buffer
	if err := gob.NewEncoder(&checkpoint).Encode(s); err != nil {
		return nil, fmt.Errorf("encode the state of detection: %w", err)
	}
	return checkpoint.Bytes(), nil
}

// Decode is the inverse of Encode. An empty checkpoint gives a new state.
func Decode(checkpoint []byte) (*State, error) {
	s := NewState()
	if len(checkpoint) == 0 {
		return s, nil
	}

	if err := gob.NewDecoder(bytes.NewReader(checkpoint)).Decode(s); err != nil {
		return nil, fmt.Errorf("decode the state of detection: %w", err)
	}
	return s, nil
}
