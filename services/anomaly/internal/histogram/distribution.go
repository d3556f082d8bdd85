package histogram

// Distribution summarizes observations. The zero value is empty. At most one of Explicit and
// Exponential has buckets.
type Distribution struct {
	Count       uint64
	Sum         float64 // may be NaN or infinite
	HasSum      bool
	Explicit    Explicit
	Exponential Exponential
}

// Normalize returns d with at most MaxBuckets per side and without invalid buckets.
func (d Distribution) Normalize() Distribution {
	if !d.Explicit.valid() {
		d.Explicit = Explicit{}
	}
	d.Explicit, d.Exponential = d.Explicit.limit(), d.Exponential.limit()
	return d.dropInconsistent()
}

// dropInconsistent removes the buckets if they do not sum to Count.
func (d Distribution) dropInconsistent() Distribution {
	if total(d.Explicit.Counts) != d.Count {
		d.Explicit = Explicit{}
	}
	if d.Exponential.total() != d.Count {
		d.Exponential = Exponential{}
	}
	return d
}

// Since returns the increase over before, or false if d was reset. The result has a sum only if
// both sums are finite.
func (d Distribution) Since(before Distribution) (delta Distribution, ok bool) {
	if d.Count < before.Count {
		return Distribution{}, false
	}
	delta.Count = d.Count - before.Count
	explicit, explicitOK := d.Explicit.since(before.Explicit)
	exponential, exponentialOK := d.Exponential.since(before.Exponential)
	if !explicitOK || !exponentialOK {
		return Distribution{}, false
	}
	delta.Explicit, delta.Exponential = explicit, exponential
	delta = delta.dropInconsistent()
	if !d.HasSum || !before.HasSum {
		return delta, true
	}
	if d.Sum < before.Sum && !explicit.negative() && !exponential.negative() {
		return Distribution{}, false
	}
	if delta.Sum = d.Sum - before.Sum; finite(delta.Sum) {
		delta.HasSum = true
	} else {
		delta.Sum = 0
	}
	return delta, true
}

// Merge returns the combined distribution.
func (d Distribution) Merge(other Distribution) Distribution {
	switch {
	case other.Count == 0:
		return d
	case d.Count == 0:
		return other
	}
	merged := Distribution{Count: saturatingAdd(d.Count, other.Count), Sum: d.Sum + other.Sum, HasSum: d.HasSum && other.HasSum}
	merged.Explicit = d.Explicit.merge(other.Explicit)
	merged.Exponential = d.Exponential.merge(other.Exponential)
	return merged.dropInconsistent()
}

// Quantile estimates the q-quantile for q in (0, 1) by interpolating within a bucket. The result is
// finite. It returns false if there are no buckets or observations.
func (d Distribution) Quantile(q float64) (float64, bool) {
	if !d.Explicit.empty() {
		return d.Explicit.quantile(q)
	}
	return d.Exponential.quantile(q)
}
