package rca

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/owner"
)

// Locate returns the faults that are ongoing or overlap s.Range, sorted by start. It needs only the request
// ledger, and so tells which other telemetry is worth reading. Analyze decides which faults are incidents.
func Locate(s *evidence.Snapshot, known ...incident.Known) (faults []owner.Fault) {
	for _, f := range findFaults(s, detectHarm(s, withBaseline(known)), nil, withBaseline(known)) {
		if f.Ongoing || f.Range.Overlaps(s.Range) {
			faults = append(faults, f)
		}
	}
	return faults
}

// knownTimes returns a function that gives the times of the known incidents that affect an entity.
func knownTimes(s *evidence.Snapshot, known []incident.Known) func(entity string) []evidence.Range {
	return incident.NewGraph(s).Times(known, s.Range.Start)
}
