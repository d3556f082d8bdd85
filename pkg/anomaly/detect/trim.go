package detect

import "math"

// CanTrim reports whether s has a daily or weekly profile that is not trimmed.
func (s *Series) CanTrim() bool {
	profiles := s.forecaster.profiles
	if profiles == nil {
		return false
	}

	for i := daily; i <= weekly; i++ {
		if p := &profiles[i-cyclic]; len(p.means) > 0 && !p.isTrimmed() {
			return true
		}
	}
	return false
}

// Trim discards the bins of the daily and weekly profiles that the points up to until, in Unix
// nanoseconds, do not use, so that AppendBinary omits them. The caller must keep an untrimmed copy
// of s and pass it to Untrim before it adds a later point, calls Trim again or uses s as a seed.
func (s *Series) Trim(until int64) {
	if profiles := s.forecaster.profiles; profiles != nil {
		from, to := float64(s.lastAt)/1e9, float64(until)/1e9
		profiles[daily-cyclic].trim(from, to, day)
		profiles[weekly-cyclic].trim(from, to, week)
	}
}

// Untrim restores the bins that Trim discarded from a copy of s at that time. Bins that the copy
// lacks are learned again.
func (s *Series) Untrim(original *Series) {
	if s.forecaster.profiles == nil {
		return
	}

	for i := range s.forecaster.profiles {
		var from profile
		if original.forecaster.profiles != nil {
			from = original.forecaster.profiles[i]
		}

		s.forecaster.profiles[i].untrim(&from)
	}
}

func (p *profile) isTrimmed() bool { return p.kept != binSet{} }

// trim keeps the bins of the times in [from, to], their neighbors, and the bin of the current visit.
func (p *profile) trim(from, to, period float64) {
	n := len(p.means)
	if n == 0 {
		return
	}

	before := p.binAt(phaseOf(from, period)) + n - 1
	length := int((to-from)/period*float64(n)) + 4
	for i := range min(length, n) {
		p.kept.add((before + i) % n)
	}

	p.kept.add(int(p.bin))
}

func (p *profile) untrim(from *profile) {
	if !p.isTrimmed() {
		return
	}

	restore := func(values, original []float32, unknown float32) {
		for i := range values {
			switch {
			case p.kept.has(i):
			case len(original) == len(values):
				values[i] = original[i]
			default:
				values[i] = unknown
			}
		}
	}
	restore(p.means, from.means, float32(math.NaN()))
	restore(p.spreads, from.spreads, 0)

	p.kept = binSet{}
}

// binSet has one bit for each bin of a profile.
type binSet [(weeklyBins + 63) / 64]uint64

func (s *binSet) add(bin int) { s[bin/64] |= 1 << (bin % 64) }

func (s *binSet) has(bin int) bool { return s[bin/64]>>(bin%64)&1 != 0 }
