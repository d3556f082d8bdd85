package evidence

import (
	"fmt"
)

// Validate returns an error that names the first field that violates the documented invariants of a
// Snapshot. Call it on snapshots read from a file.
func (s *Snapshot) Validate() error {
	if s.Range.End < s.Range.Start {
		return fmt.Errorf("range: end %d is before start %d", s.Range.End, s.Range.Start)
	}

	for i := range s.Series {
		if err := s.Series[i].validate(); err != nil {
			return fmt.Errorf("series[%d].%w", i, err)
		}
	}

	for i := range s.Entries {
		if err := s.Entries[i].validate(); err != nil {
			return fmt.Errorf("entries[%d].%w", i, err)
		}
	}

	for i, e := range s.Earlier {
		if err := (&Snapshot{Range: e.Range, Series: e.Series}).Validate(); err != nil {
			return fmt.Errorf("earlier[%d].%w", i, err)
		}
	}

	for i := range s.Traces {
		if err := s.Traces[i].validate(); err != nil {
			return fmt.Errorf("traces[%d].%w", i, err)
		}
	}
	return nil
}

func (s *Series) validate() error {
	for i := 1; i < len(s.Times); i++ {
		if s.Times[i] <= s.Times[i-1] {
			return fmt.Errorf("times[%d]: must be after %d, got %d", i, s.Times[i-1], s.Times[i])
		}
	}
	if len(s.Values) != len(s.Times) {
		return fmt.Errorf("values: must have %d elements, got %d", len(s.Times), len(s.Values))
	}

	names := []string{"counts", "p50", "p90"}
	for i, column := range [][]float64{s.Counts, s.P50, s.P90} {
		if len(column) != 0 && len(column) != len(s.Times) {
			return fmt.Errorf("%s: must have 0 or %d elements, got %d", names[i], len(s.Times), len(column))
		}
	}
	return nil
}

func (t *Trace) validate() error {
	for i := range t.Spans {
		if parent := t.Spans[i].Parent; parent < -1 || parent >= i {
			return fmt.Errorf("spans[%d].parent: must be between -1 and %d, got %d", i, i-1, parent)
		}
	}

	return nil
}
