package cause

import anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"

// minSaturation is the smallest increase in utilization that is evidence of saturation.
const minSaturation = 0.15

// Ignored reports whether diagnosis has no rule for an anomaly. It uses changes in the level of span
// metrics, log template rates and utilization. Other metrics are context if they at least double.
func Ignored(a *anomalyv1.Anomaly) bool {
	switch a.GetKind() {
	case anomalyv1.AnomalyKind_ANOMALY_KIND_UNSPECIFIED, anomalyv1.AnomalyKind_ANOMALY_KIND_SPIKE,
		anomalyv1.AnomalyKind_ANOMALY_KIND_LEVEL_SHIFT, anomalyv1.AnomalyKind_ANOMALY_KIND_DRIFT,
		anomalyv1.AnomalyKind_ANOMALY_KIND_BURSTING_TEMPLATE, anomalyv1.AnomalyKind_ANOMALY_KIND_VANISHED_TEMPLATE:
	default:
		return true
	}
	increase := a.GetValue() - a.GetExpected()
	switch symptom, ok := SymptomOf(a.GetSeries().GetName(), a.GetSeries().GetLabels()); {
	case symptom.Series == Utilization:
		return increase < minSaturation
	case ok || a.GetSeries().GetName() == TemplateRate:
		return false
	}
	return increase < max(a.GetExpected(), 0)
}
