package rca

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/owner"
)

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

// knownTimes returns the times of known incidents.
func knownTimes(s *evidence.Snapshot, known []incident.Known) (abnormal []evidence.Range) {
	for _, k := range known {
		abnormal = append(abnormal, k.Until(s.Range.Start))
	}
	return abnormal
}
