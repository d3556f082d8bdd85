package history

import (
	"fmt"
	"math"
	"time"

	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// Two runs of one fault never have exactly the same harm. These are the factors by which it may differ.
const (
	// intensityTolerance applies to the share of harmed requests and to their delay.
	intensityTolerance = 1.5
	// extentTolerance applies to the duration and to the number of harmed requests.
	extentTolerance = 2
	// minDuration is the duration that a shorter incident is compared as. It is the default export interval of metrics.
	minDuration = time.Minute
)

// Intensified returns the way in which the harm of i is more intense than the earlier harm, as a clause, or "".
// The duration does not count.
func Intensified(i, earlier *diagnosisv1.Incident) string {
	now, before := i.GetImpact(), earlier.GetImpact()
	isOtherHarm := now.GetHarm() != before.GetHarm() && before.GetHarm() != ""

	switch {
	case i.GetSeverity() > earlier.GetSeverity():
		return fmt.Sprintf("the severity is %s instead of %s", incidentreport.EnumWord(i.GetSeverity()), incidentreport.EnumWord(earlier.GetSeverity()))
	case minFailedShare(now) > intensityTolerance*failedShare(before):
		return fmt.Sprintf("%.0f%% of the requests fail instead of %.0f%%", 100*failedShare(now), 100*failedShare(before))
	case !isOtherHarm && now.GetDelay().AsDuration().Seconds() > intensityTolerance*before.GetDelay().AsDuration().Seconds():
		return fmt.Sprintf("the delay is %v instead of %v", delay(now), delay(before))
	}
	return ""
}

// exceeds is like Intensified, but also compares the extent of the harm.
func exceeds(i, earlier *diagnosisv1.Incident) string {
	if reason := Intensified(i, earlier); reason != "" {
		return reason
	}

	duration := report.Fault(earlier).Duration()
	if report.Fault(i).Duration() > extentTolerance*max(duration, minDuration) {
		return fmt.Sprintf("it lasted only %v", duration.Round(time.Second))
	}

	// A short incident is scaled to minDuration here too.
	scale := max(1, minDuration.Seconds()/max(duration.Seconds(), 1))
	if harmed := harmedRequests(earlier); harmedRequests(i) > extentTolerance*scale*harmed {
		return fmt.Sprintf("it harmed only %.0f requests", harmed)
	}
	return ""
}

func harmedRequests(i *diagnosisv1.Incident) float64 {
	return i.GetImpact().GetFailedRequests() + i.GetImpact().GetSlowedRequests()
}

// failedShare returns the share of the requests that failed, preferably that of the worst operation.
func failedShare(impact *diagnosisv1.Impact) float64 {
	if impact.GetFailureRatio() > 0 || impact.GetRequests() == 0 {
		return impact.GetFailureRatio()
	}
	return min(1, impact.GetFailedRequests()/impact.GetRequests())
}

// minFailedShare returns failedShare less two standard errors, because a new incident has few requests.
func minFailedShare(impact *diagnosisv1.Impact) float64 {
	share := failedShare(impact)
	return share - 2*math.Sqrt(share*(1-share)/max(impact.GetRequests(), 1))
}

func delay(impact *diagnosisv1.Impact) time.Duration {
	return impact.GetDelay().AsDuration().Round(time.Millisecond)
}
