package state

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// deletedJobTime is the time by which the state of a Job outlasts its series. Kubernetes deletes a failed Job when the next
// one fails, and it takes up to 7 minutes to recognize that failure.
const deletedJobTime = 10 * time.Minute

// hasLaterSuccess reports whether one of some metrics shows a success after a Job. A failed Job stays listed after that. A
// series either counts the successes of one Job, or is the Unix time of the last success of the CronJob.
func (t *Tracker) hasLaterSuccess(job *track, metrics []string) bool {
	for _, metric := range metrics {
		for _, s := range t.index[indexKey{job.Entity, anyInstance, semantics.Normalize(metric)}] {
			if isOfJob := isScheduled(s.Instance); isOfJob && s.Instance > job.Instance && s.Value > 0 || !isOfJob && s.Value > scheduledSeconds(job.Instance) {
				return true
			}
		}
	}

	return false
}

// scheduledSeconds returns the Unix time for which a CronJob has scheduled a Job. The name of the Job ends with that time in
// minutes. The result is +Inf for any other name.
func scheduledSeconds(job string) float64 {
	minutes, err := strconv.Atoi(job[strings.LastIndexByte(job, '-')+1:])
	if err != nil {
		return math.Inf(1)
	}

	return 60 * float64(minutes)
}

// isScheduled reports whether a CronJob has created the Job with a name.
func isScheduled(job string) bool {
	return entity.Workload{Kind: "Job", Name: job}.Owner().Kind == "CronJob"
}
