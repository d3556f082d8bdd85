package schedule

import "github.com/triflow/triflow/pkg/rca/evidence"

// AnalyzedUntil returns the earliest start of the ranges of a tenant that await analysis, if there are any.
func (s *Schedule) AnalyzedUntil(tenant string) (until evidence.Time, ok bool) {
	q := s.tenants[tenant]
	if q == nil || len(q.jobs) == 0 {
		return 0, false
	}

	until = q.jobs[0].Start
	for _, j := range q.jobs {
		until = min(until, j.Start)
	}
	return until, true
}
