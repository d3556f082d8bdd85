package steady

const (
	// missedRuns is the number of consecutive runs that a scheduled job misses before it has stopped.
	missedRuns = 3
	// minMissedWindows is the shortest such time. Random arrivals that look scheduled by chance do not pause for as long.
	minMissedWindows = 18
	// maxJitterWindows is the most by which the pauses of a fixed schedule differ, because a run may end one window early or late.
	maxJitterWindows = 2
)

// schedule describes the pauses between the runs of a job, in windows.
type schedule struct {
	pauses, shortest, longest int
}

func (s *schedule) learn(pause int) {
	if s.pauses == 0 || pause < s.shortest {
		s.shortest = pause
	}

	s.longest = max(s.longest, pause)
	s.pauses++
}

// isMissed reports whether the schedule is fixed, and several of its runs were due in a pause.
func (s *schedule) isMissed(pause int) bool {
	isFixed := s.pauses >= minHistory && s.longest-s.shortest <= maxJitterWindows

	return isFixed && pause >= max(minMissedWindows, missedRuns*(s.longest+1))
}

// findMissedRuns returns the periods in which a job misses the runs of a fixed schedule, while its service sends other spans and has
// no new job. For findSilences, an empty window says little about such a job. starts has the first windows of the jobs of its service.
func findMissedRuns(windows []*Window, s subject, starts map[string]int64) (found []Harm) {
	runs, _ := series(windows, s)
	others, _ := series(windows, subject{class: allSpans, service: s.service})

	var (
		normal  schedule
		r       run
		lastRun int64
	)

	for i, w := range windows {
		// The time between two samples is unknown, but the end of the first one shows a pause of at least its length.
		if i > 0 && w.End-windows[i-1].End > WindowMillis && r.Fired == 0 {
			normal.longest = max(normal.longest, r.windows)
			r = run{}
			lastRun = 0
		}

		switch {
		case runs[i] > 0:
			if lastRun == 0 {
				normal.longest = max(normal.longest, r.windows)
			} else if r.Fired == 0 {
				normal.learn(r.windows)
			}

			found = r.end(found, s, Stopped, false)
			lastRun = w.End
		case lastRun != 0 && isReplaced(starts, s, lastRun, w.End):
			return r.end(found, s, Stopped, false)
		case lastRun != 0 || others[i] > 0:
			r.add(w, 1/float64(normal.longest+1), windowEvidence)
			r.fireIf(lastRun != 0 && others[i] > 0 && normal.isMissed(r.windows) && w.End-lastRun <= maxDelayMillis)
		}
	}

	return r.end(found, s, Stopped, true)
}
