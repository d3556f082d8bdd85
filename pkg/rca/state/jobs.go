package state

import (
	"math"
	"slices"
	"strconv"
	"strings"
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

		p.Replica = ""
		if p.Range.End == p.Series.Times[len(p.Series.Times)-1] {
			p.Range.End = max(p.Range.End, min(end, p.Range.End.Add(deletedJobDuration)))
			p.Ongoing = p.Range.End >= end
		}

		for _, s := range successes {
			success, found := firstSuccessAfter(job, s)
			if found && success <= p.Range.End {
				p.Range.End = success - 1
				p.Ongoing = false
			}
		}

		if p.Range.Duration() > 0 {
			kept = append(kept, p)
		}
	}
	return kept
}

// firstSuccessAfter returns the first time at which s shows a success after the given Job. s either
// counts the successes of one Job, or is the Unix time of the last success of the CronJob. Only the
// latter remains if successful Jobs are deleted.
func firstSuccessAfter(job string, s *evidence.Series) (evidence.Time, bool) {
	threshold := 0.0
	if !isScheduled(s.Instance) {
		threshold = scheduledSeconds(job)
	} else if s.Instance <= job {
		return 0, false
	}

	first := slices.IndexFunc(s.Values, func(v float64) bool { return v > threshold })
	if first < 0 {
		return 0, false
	}
	return s.Times[first], true
}

// scheduledSeconds returns the Unix time for which a CronJob scheduled a Job. The name of the Job ends
// with that time in minutes. The result is +Inf for any other name.
func scheduledSeconds(job string) float64 {
	minutes, err := strconv.Atoi(job[strings.LastIndexByte(job, '-')+1:])
	if err != nil {
		return math.Inf(1)
	}
	return 60 * float64(minutes)
}

// isScheduled reports whether a CronJob created the Job with the given name.
func isScheduled(job string) bool {
	return entity.Workload{Kind: "Job", Name: job}.Owner().Kind == "CronJob"
}
