package lifecycle

import (
	"time"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// MaxLiveLag is the age up to which a symptom is current: the default export interval of metrics,
	// and the time to store and analyze it.
	MaxLiveLag = 90 * time.Second
	// MaxStreamLag applies instead if the lag falls by at most lagJitter while new symptoms arrive. It
	// is constant with clock skew or a delayed exporter, grows on a busy machine, and falls in a replay.
	MaxStreamLag, lagJitter = 5 * time.Minute, 10 * time.Second
)

// isLive reports whether after has new symptoms that are occurring now. before may be nil.
func (st *step) isLive(after, before *diagnosisv1.Incident) bool {
	last, previous := report.Fault(after).End.UTC(), report.Fault(before).End.UTC()
	// The rest of the stored data may show that the fault has ended.
	incomplete := st.Truncated && st.Snapshot.Range.End.UTC().Before(st.Now)
	if !report.IsOpen(after) || incomplete || !last.After(previous) {
		return false
	}

	// A symptom that was current when it arrived stays so, however late it is analyzed.
	lag := st.Now.Sub(last)
	wasCurrent := !st.WriteTime.IsZero() && st.WriteTime.Sub(last).Abs() <= MaxLiveLag

	if lag.Abs() <= MaxLiveLag || wasCurrent {
		return true
	}

	if !st.Provisional || before == nil {
		return false
	}

	previousLag := before.GetUpdateTime().AsTime().Sub(previous)
	return previousLag-lag <= lagJitter && lag.Abs() <= MaxStreamLag
}
