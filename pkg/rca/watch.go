package rca

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/owner"
)

// Suspects returns the sorted services with an entry operation that is failing or slow at the end of s. It needs
// only the error ratio and the mean duration of each entry, as s.Series. It is more sensitive than Analyze, and
// costs far less.
func Suspects(s *evidence.Snapshot, known ...incident.Known) (services []string) {
	abnormal := knownTimes(s, withBaseline(known))

	for i := range s.Series {
		entry := &s.Series[i]
		if !slices.Contains(services, entry.Entity) && harm.IsElevated(entry, abnormal(entry.Entity), s.Range.End) {
			services = append(services, entry.Entity)
		}
	}

	slices.Sort(services)
	return services
}

// Locate returns the faults that are ongoing or overlap s.Range, sorted by start. It needs only the request
// ledger, and so tells which other telemetry is worth reading. Analyze decides which faults are incidents.
func Locate(s *evidence.Snapshot, known ...incident.Known) (faults []owner.Fault) {
	for _, f := range findFaults(s, nil, withBaseline(known)) {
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
