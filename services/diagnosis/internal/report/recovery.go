package report

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/recovery"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

var recoveries = map[recovery.State]struct {
	value  diagnosisv1.Recovery
	reason string
}{
	recovery.NoData:       {diagnosisv1.Recovery_RECOVERY_UNKNOWN, "There is too little recent traffic or telemetry"},
	recovery.Recovered:    {diagnosisv1.Recovery_RECOVERY_RECOVERED, "The signals of the incident returned to their baseline"},
	recovery.Unstable:     {diagnosisv1.Recovery_RECOVERY_UNKNOWN, "A signal has not been normal for the whole period"},
	recovery.NotRecovered: {diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED, "A signal is abnormal"},
}

var reductions = map[recovery.Reduction]string{
	recovery.FewerFailures: "The failures fell",
	recovery.LessDelay:     "The added latency fell",
	recovery.LessDeviation: "The deviation of the signals fell",
}

// Recovery converts the result of a recovery check.
func Recovery(r recovery.Result) *diagnosisv1.CheckRecoveryResponse {
	out := &diagnosisv1.CheckRecoveryResponse{
		Recovery: recoveries[r.State].value, Reason: recoveries[r.State].reason + ".", Improved: r.Improved(), Worsened: r.Worsened(),
	}
	if r.UnrelatedFall != 0 {
		out.UnrelatedFallTime = timestamp(r.UnrelatedFall)
	}

	for _, s := range r.Signals {
		signal := &diagnosisv1.RecoverySignal{
			Title: text(chartTitle(s.Series)), Unit: chartUnit(s.Series), Baseline: s.Baseline, During: s.During, Recovery: recoveries[s.State].value,
		}
		if s.State != recovery.NoData {
			signal.Current = &s.Current
		}

		// Several symptoms can be measured on one series.
		isListed := slices.ContainsFunc(out.GetSignals(), func(other *diagnosisv1.RecoverySignal) bool { return other.GetTitle() == signal.GetTitle() })
		if !isListed && len(out.GetSignals()) < maxRecoverySignals {
			out.Signals = append(out.Signals, signal)
		}
	}

	switch {
	case len(r.Signals) == 0:
		out.Reason = "No signal of the incident can be compared with a baseline."
	case out.GetWorsened():
		for _, s := range r.Signals {
			if s.Worsened {
				out.Reason = fmt.Sprintf("A signal is worse than before the change (%s).", text(chartTitle(s.Series)))
				break
			}
		}
	case r.State != recovery.Recovered && r.State != recovery.NoData && r.Reduction() != recovery.NoReduction:
		out.Reason = fmt.Sprintf("%s by at least half. %s (%s).", reductions[r.Reduction()], recoveries[r.State].reason, out.GetSignals()[0].GetTitle())
	case r.State != recovery.Recovered:
		out.Reason = fmt.Sprintf("%s (%s).", recoveries[r.State].reason, out.GetSignals()[0].GetTitle())
	}
	return out
}
