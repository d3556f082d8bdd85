package detect

import "math"

const (
	// burstSize is the distance from the level, in standard deviations, at which a burst starts.
	burstSize = 6
	// levelPoints and noisePoints are the numbers of points that the level and the scale average.
	levelPoints, noisePoints = 16, 64
	// maxBurstLength is the time after which a burst becomes the level.
	maxBurstLength = 6 * hour
	// minJobPeriod and minJobSteps exclude short intervals, which noise often repeats by chance.
	minJobPeriod = 600.0
	minJobSteps  = 20
	// maxJobPeriod is a day with room for a late run.
	maxJobPeriod = 1.1 * day
	// scheduledRuns is the number of evenly spaced runs after which the next one is expected.
	scheduledRuns = 3
	// confirmedRuns is the number of runs after which the limits are learned again without the job.
	// It is higher than scheduledRuns because doing so by mistake causes false alarms.
	confirmedRuns = 4
	// maxMissedRuns is the number of runs that a job can skip, such as on a long weekend.
	maxMissedRuns = 3
	// runMargin is the factor by which a run can be higher or longer than usual.
	runMargin = 1.5
)

// burst is a run of points on one side of the level. Times are in seconds.
type burst struct {
	start  float64
	length float32 // from the first point to the last
	peak   float32 // signed distance from the level; 0 if there is no burst
}

// job is a burst that may recur. It has the start of its latest run, and a mean length and peak.
type job struct {
	burst
	period float32 // 0 after the first run
	runs   int32   // evenly spaced; saturates
}

// schedule finds bursts that recur at a fixed period of up to a day. Unlike a profile, it resolves
// bursts of any length. It has its own level and scale, because the forecast and the limits adapt
// to the bursts that it must find.
type schedule struct {
	level   float32 // outside bursts
	scale   float32 // standard deviation around level
	surplus float32 // seconds outside bursts minus seconds in bursts
	current burst
	jobs    [3]job
}

// add processes a point at time t and reports whether it confirmed a job. step is the usual
// interval and floor is the minimum scale.
func (s *schedule) add(t, y, step, floor float64) (confirmed bool) {
	b := &s.current
	d := y - float64(s.level)
	if b.peak == 0 && math.Abs(d) >= burstSize*max(float64(s.scale), floor) {
		*b = burst{start: t, peak: float32(d)}
	}
	if b.peak == 0 {
		s.level += float32(d / levelPoints)
		s.scale += (float32(meanToSigma*math.Abs(d)) - s.scale) / noisePoints
		s.surplus = min(s.surplus+float32(step), maxBurstLength)
		return false
	}
	// A burst continues while the series is above a third of its peak.
	if share := d / float64(b.peak); share >= 1.0/3 {
		b.length = float32(t - b.start)
		if share > 1 {
			b.peak = float32(d)
		}

		s.surplus -= float32(step)
		if s.surplus < 0 { // the series is at this value most of the time
			s.level = float32(y)
			s.surplus = 0
			*b = burst{}
		}
		return false
	}
	if t-b.start-float64(b.length) < closeAfter*step {
		return false
	}

	confirmed = s.record(*b, step)
	*b = burst{}
	return confirmed
}

// record assigns a finished burst to a job and reports whether it confirmed that job.
func (s *schedule) record(b burst, step float64) (confirmed bool) {
	for i := range s.jobs {
		j := &s.jobs[i]
		if j.expired(b.start, step) {
			*j = job{}
		}
	}

	for i := range s.jobs {
		j := &s.jobs[i]
		if !j.resembles(b, step) || !j.startsAt(b.start, step) {
			continue
		}
		j.addRun(b)
		if j.runs == confirmedRuns && s.hasIrregularBursts(j) {
			j.runs = scheduledRuns
		}
		return j.runs == confirmedRuns
	}
	s.recordUnscheduled(b, step)
	return false
}

// recordUnscheduled takes a burst as the second run of a similar one, or else as a first run.
func (s *schedule) recordUnscheduled(b burst, step float64) {
	weakest := &s.jobs[0]
	for i := range s.jobs {
		j := &s.jobs[i]
		if j.runs < scheduledRuns && j.resembles(b, step) {
			*j = job{burst: b, period: float32(b.start - j.start), runs: 2}
			return
		}
		if j.weight() < weakest.weight() {
			weakest = j
		}
	}

	first := job{burst: b, runs: 1}
	if weakest.runs < scheduledRuns || first.weight() > weakest.weight() {
		*weakest = first
	}
}

// hasIrregularBursts reports whether an unscheduled burst of at least half the job's peak occurred in
// twice the time that its runs span. Among frequent bursts, a few are evenly spaced by chance.
func (s *schedule) hasIrregularBursts(j *job) bool {
	since := j.start - 2*float64(j.runs-1)*float64(j.period)
	for i := range s.jobs {
		other := &s.jobs[i]
		if other.runs < scheduledRuns && other.start > since && math.Abs(float64(other.peak/j.peak)) >= 0.5 {
			return true
		}
	}
	return false
}

// running returns the scheduled job that explains value y at time t, or nil.
func (s *schedule) running(t, y, step float64) *job {
	if s.current.peak == 0 {
		return nil
	}

	for i := range s.jobs {
		j := &s.jobs[i]
		if !j.scheduled(t, step) {
			continue
		}

		share := (y - float64(s.level)) / float64(j.peak)
		if share > 0 && share <= runMargin && j.covers(t, j.tolerance(step)) {
			return j
		}
	}
	return nil
}

// missesRun reports whether a run of a confirmed job should be in progress at time t, but is not.
func (s *schedule) missesRun(t, step float64) bool {
	if s.current.peak != 0 {
		return false
	}

	for i := range s.jobs {
		j := &s.jobs[i]
		if j.runs >= confirmedRuns && !j.expired(t, step) && j.overdue(t, step) {
			return true
		}
	}
	return false
}

// sharesBin reports whether time t can be in the same profile bin as a scheduled run.
func (s *schedule) sharesBin(t, step float64) bool {
	const widestBin = week / weeklyBins
	for i := range s.jobs {
		j := &s.jobs[i]
		if j.scheduled(t, step) && j.covers(t, widestBin) {
			return true
		}
	}
	return false
}

// scheduled reports whether further runs are expected at time t.
func (j *job) scheduled(t, step float64) bool { return j.runs >= scheduledRuns && !j.expired(t, step) }

// covers reports whether time t is within margin seconds of a run of the longest accepted length.
func (j *job) covers(t, margin float64) bool {
	period := float64(j.period)
	elapsed := period * phaseOf(t-j.start+margin, period)
	return elapsed <= runMargin*float64(j.length)+2*margin
}

// overdue reports whether a run that has not been recorded should be in progress at time t.
func (j *job) overdue(t, step float64) bool {
	period := float64(j.period)
	elapsed := math.Mod(t-j.start, period)
	return t-j.start > period && elapsed > j.tolerance(step) && elapsed <= float64(j.length)
}

// tolerance returns the seconds by which a run can be early or late: 2% of the period up to 15
// minutes, and at least the uncertainty that sampling causes.
func (j *job) tolerance(step float64) float64 {
	return max(min(0.02*float64(j.period), hour/4), 1.5*step)
}

// expired reports whether the next run is no longer expected at time t.
func (j *job) expired(t, step float64) bool {
	if j.runs < scheduledRuns {
		return t-j.start > maxJobPeriod
	}
	return t-j.start > (maxMissedRuns+1.5)*float64(j.period)
}

// resembles reports whether the peak and the length of b are within a factor of two of the job's.
func (j *job) resembles(b burst, step float64) bool {
	if j.runs == 0 {
		return false
	}

	height := float64(b.peak / j.peak)
	length := (float64(b.length) + 2*step) / (float64(j.length) + 2*step)
	return min(height, length) >= 0.5 && max(height, length) <= 2
}

// startsAt reports whether a run is due at time t.
func (j *job) startsAt(t, step float64) bool {
	period := float64(j.period)
	if period < max(minJobPeriod, minJobSteps*step) {
		return false
	}

	periods := math.Round((t - j.start) / period)
	skipsUnconfirmedRun := periods > 1 && j.runs < scheduledRuns
	if periods < 1 || skipsUnconfirmedRun {
		return false
	}

	return math.Abs(t-j.start-periods*period) <= j.tolerance(step)
}

// addRun averages a run that was due into the job.
func (j *job) addRun(b burst) {
	const memory = 8 // runs
	elapsed := b.start - j.start
	period := elapsed / math.Round(elapsed/float64(j.period))
	j.period += (float32(period) - j.period) / float32(j.runs)
	j.runs = min(j.runs+1, memory)
	j.length += (b.length - j.length) / float32(j.runs)
	j.peak += (b.peak - j.peak) / float32(j.runs)
	j.start = b.start
}

// weight ranks the jobs for replacement.
func (j *job) weight() float64 { return float64(j.runs) * math.Abs(float64(j.peak)) }
