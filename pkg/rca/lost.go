package rca

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
)

// isLostTelemetry reports whether all harm of f is inferred from the absence of spans that were lost.
func isLostTelemetry(s *evidence.Snapshot, prepared []series.Prepared, f owner.Fault) bool {
	for _, share := range f.Shares {
		isAbsence := share.Kind == harm.Unfinished || share.Kind == harm.Missing
		if !isAbsence || !silence.IsLostWithHost(s, prepared, share.Owner, share.Window.Fault) {
			return false
		}
	}
	return true
}
