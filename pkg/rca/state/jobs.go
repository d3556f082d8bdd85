package state

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// deletedJobDuration is how long the state of a Job outlasts its series. Kubernetes deletes a failed
// Job when the next one fails, and it takes up to 7 minutes to recognize that failure.
const deletedJobDuration = 10 * time.Minute

// untilLaterJob converts the periods of one Job to those of its CronJob, which end when a later Job
// has a success. A failed Job stays listed after that. end is the time up to which the data is complete.
func untilLaterJob(periods []Period, successes []*evidence.Series, end evidence.Time) (kept []Period) {
	for _, p := range periods {
		job := p.Series.Instance
		if !isScheduled(job) {
			continue
		}

		p.Instances = nil
		if p.Range.End == p.Series.Times[len(p.Series.Times)-1] {
			p.Range.End = max(p.Range.End, min(end, p.Range.End.Add(deletedJobDuration)))
			p.Ongoing = p.Range.End >= end
		}

		for _, s := range successes {
			// The names of the Jobs of a CronJob end with their scheduled time.
			isLater := isScheduled(s.Instance) && s.Instance > job
			first := slices.IndexFunc(s.Values, func(v float64) bool { return v > 0 })
			if isLater && first >= 0 && s.Times[first] <= p.Range.End {
				p.Range.End = s.Times[first] - 1
				p.Ongoing = false
			}
		}

		if p.Range.Duration() > 0 {
			kept = append(kept, p)
		}
	}
	return kept
}

// isScheduled reports whether a CronJob created the Job with the given name.
func isScheduled(job string) bool {
	return entity.Workload{Kind: "Job", Name: job}.Owner().Kind == "CronJob"
}
