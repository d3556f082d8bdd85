package lifecycle

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// MaxLiveLag is the age up to which telemetry is current: the default export interval of metrics,
// and the time to store and analyze it.
const MaxLiveLag = 90 * time.Second

// isLive reports whether the harm of a finding is ongoing at the present. Its last harmed request may be much older, if
// its operation is rarely used or its sender is late.
func (st *step) isLive(found *diagnosisv1.Incident) bool {
	if !report.IsOpen(found) {
		return false
	}

	end := st.Snapshot.Range.End
	ongoing := evidence.Range{Start: report.Fault(found).End.Add(-MaxLiveLag), End: end.Add(MaxLiveLag)}

	// The rest of the stored data may show that the fault has ended.
	reaches := func(present evidence.Time) bool { return !st.Truncated || end >= present }

	for _, present := range st.Streams {
		if reaches(present) && ongoing.Contains(present) {
			return true
		}
	}

	// Telemetry that was current when it arrived stays so, however late it is analyzed.
	now := evidence.TimeOf(st.Now)
	wasCurrent := !st.WriteTime.IsZero() && ongoing.Contains(evidence.TimeOf(st.WriteTime))

	return reaches(now) && (ongoing.Contains(now) || wasCurrent)
}
