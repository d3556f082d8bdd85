package incidentreport

import (
	"fmt"
	"time"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// MessageFacts is the number of facts in the event of a webhook, and in a list of incidents.
const MessageFacts = 3

// DescribePeriods names the period of a difference and its baseline. It returns "" if there is no period.
func DescribePeriods(d *diagnosisv1.Difference) string {
	if d.GetPeriod() == nil {
		return ""
	}

	text := fmt.Sprintf("The period is %v from %s.", lengthOf(d.GetPeriod()), FormatTime(d.GetPeriod().GetStartTime()))

	baseline := d.GetBaseline()
	if len(baseline) == 0 {
		return text
	}

	var total time.Duration
	for _, p := range baseline {
		total += lengthOf(p)
	}

	first, last := baseline[0], baseline[len(baseline)-1]

	return fmt.Sprintf("%s The baseline is %v between %s and %s.", text, total, FormatTime(first.GetStartTime()), FormatTime(last.GetEndTime()))
}

func lengthOf(p *diagnosisv1.Period) time.Duration {
	return p.GetEndTime().AsTime().Sub(p.GetStartTime().AsTime())
}
