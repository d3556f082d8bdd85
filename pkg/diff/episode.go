package diff

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/summary"
)

// These numbers are guesses.
const (
	episodeStep = 10 * time.Second
	// episodeGap is the usual time that separates two episodes.
	episodeGap = time.Minute
	// maxStepLevel limits the level of one step, so that an outlier cannot bridge a gap.
	maxStepLevel = 3
)

// EpisodeSearch finds the time in which a finding has held. That time may begin long before the period of the finding, and may end
// within or after it. Draw must be called before Episode.
type EpisodeSearch struct {
	Chart

	period   summary.Range
	baseline summary.Ranges
}

// NewEpisodeSearch returns a search for the first notable finding that has a level, preferably with a tone unless that is 0, or else for the
// first notable event. It covers the time from the start of the baseline, which must not be empty, to until. It returns nil if there
// is no such finding.
func NewEpisodeSearch(in *Input, findings []*Finding, tone Tone, until int64) *EpisodeSearch {
	hasLevel := func(f *Finding) bool { return f.Notable && f.Row.plot.hasLevel() }

	at := slices.IndexFunc(findings, func(f *Finding) bool { return hasLevel(f) && (tone == 0 || f.Row.Tone == tone) })
	if at < 0 {
		at = slices.IndexFunc(findings, hasLevel)
	}
	if at < 0 {
		at = slices.IndexFunc(findings, func(f *Finding) bool { return f.Notable && f.Onset != 0 })
	}
	if at < 0 {
		return nil
	}

	axis := Axis{Range: summary.Range{Start: in.Baseline[0].Start, End: max(until, in.Period.End)}, Step: episodeStep}

	return &EpisodeSearch{Chart: Chart{Axis: axis, Findings: findings[at : at+1]}, period: in.Period, baseline: in.Baseline}
}

func (p plot) hasLevel() bool {
	return p.all != nil || p.counted != nil || p.timed != nil || p.metric != nil
}

// Episode returns the steps around the period whose values are nearer to the level of the period than to the level of the
// baseline. Each end is the maximum of a cumulative sum (Hinkley, "Inference about the change-point from cumulative sum tests",
// Biometrika 58, 1971). The episode of an event lasts to the end of the search.
func (s *EpisodeSearch) Episode() summary.Range {
	f := s.Findings[0]
	if !f.Row.plot.hasLevel() {
		return summary.Range{Start: min(f.Onset, s.period.Start), End: s.End}
	}

	values := f.Row.Series.Values
	usual := s.meanIn(values, s.baseline...)

	shift := s.meanIn(values, s.period) - usual
	if shift == 0 {
		return s.period
	}

	// The level is 0 in the baseline and 1 in the period.
	levels := make([]float64, len(values))
	for i, v := range values {
		levels[i] = min(max((float64(v)-usual)/shift, 0), maxStepLevel)
	}

	// The search starts at the latest step of the period that is affected.
	seed := s.indexOf(s.period.End)
	for seed > s.indexOf(s.period.Start+1) && levels[seed] < 1 {
		seed--
	}

	step := s.Step.Milliseconds()

	return summary.Range{
		Start: s.Start + int64(lastStep(levels, seed, -1))*step,
		End:   min(s.End, s.Start+int64(lastStep(levels, seed, +1)+1)*step),
	}
}

// meanIn returns the mean of the steps that overlap some ranges.
func (s *EpisodeSearch) meanIn(values []float32, ranges ...summary.Range) float64 {
	var sum, count float64

	for _, r := range ranges {
		for _, v := range values[s.indexOf(r.Start+1) : s.indexOf(r.End)+1] {
			sum += float64(v)
			count++
		}
	}

	return ratio(sum, count)
}

// lastStep returns the last step of an episode in one direction.
func lastStep(levels []float64, seed, direction int) (last int) {
	const midpoint = 0.5

	var deficit float64

	last = seed

	for i := seed + direction; i >= 0 && i < len(levels) && deficit < midpoint*float64(episodeGap/episodeStep); i += direction {
		deficit += midpoint - levels[i]

		if deficit < 0 {
			deficit = 0
			last = i
		}
	}

	return last
}
