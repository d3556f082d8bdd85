package contrast

import (
	"cmp"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat/combin"
)

// proportion is an estimated fraction and its effective sample size.
type proportion struct{ value, size float64 }

// proportion estimates a feature's frequency from its weight sums. It is zero for an empty set.
func (s size) proportion(weight, square float64) proportion {
	if s.weight == 0 {
		return proportion{}
	}

	p := min(weight/s.weight, 1)
	return proportion{p, s.effective(s.weight*p*(1-p), square*(1-p)*(1-p)+(s.square-square)*p*p)}
}

// count rounds the proportion to integer counts.
func (p proportion) count() (hits, total int) {
	total = max(int(math.Round(p.size)), 1)
	return int(math.Round(p.value * float64(total))), total
}

// wilson returns the Wilson score interval (JASA 22, 1927).
func (p proportion) wilson(z float64) (low, high float64) {
	q := z * z / p.size
	middle, half := p.value+q/2, z*math.Sqrt(p.value*(1-p.value)/p.size+q/(4*p.size))
	return (middle - half) / (1 + q), (middle + half) / (1 + q)
}

// difference returns the confidence interval of a-b (Newcombe, Statistics in Medicine 17, 1998, pp.
// 873-890, method 10).
func difference(a, b proportion, z float64) (low, high float64) {
	al, ah := a.wilson(z)
	bl, bh := b.wilson(z)
	d := a.value - b.value
	return d - math.Hypot(a.value-al, bh-b.value), d + math.Hypot(ah-a.value, b.value-bl)
}

// fisherExact returns the two-sided p-value (twice the smaller tail) for a/n against b/m, and the
// smallest p-value attainable with the same margins.
func fisherExact(a, n, b, m int) (p, minP float64) {
	k := a + b
	low, high := max(0, k-m), min(k, n)
	probability := func(x int) float64 { return math.Exp(logChoose(n, x) + logChoose(m, k-x) - logChoose(n+m, k)) }
	minP = min(1, 2*min(probability(low), probability(high)))
	if low == high {
		return 1, 1
	}

	observed := probability(a)
	tail, term := observed, observed
	if parent := a*(n+m) > k*n; parent {
		for x := a; x < high && term > tail*1e-17; x++ {
			term *= float64(n-x) / float64(x+1) * float64(k-x) / float64(m-k+x+1)
			tail += term
		}
	} else {
		for x := a; x > low && term > tail*1e-17; x-- {
			term *= float64(x) / float64(n-x+1) * float64(m-k+x) / float64(k-x+1)
			tail += term
		}
	}
	return min(1, 2*min(tail, 1-tail+observed)), minP
}

// logChoose returns the logarithm of the binomial coefficient.
func logChoose(n, k int) float64 { return combin.LogGeneralizedBinomial(float64(n), float64(k)) }

// rank holds the probability that a value from a sample of size n exceeds one from a sample of size
// m.
type rank struct{ above, n, m float64 }

// deviation returns the standard error if the true probability is t (Newcombe, Statistics in
// Medicine 25, 2006, pp. 559-573, method 5).
func (r rank) deviation(t float64) float64 {
	others := (r.n+r.m)/2 - 1
	return math.Sqrt(t * (1 - t) / (r.n * r.m) * (1 + others*((1-t)/(2-t)+t/(1+t))))
}

// test returns the two-sided p-value and the smallest attainable one.
func (r rank) test() (p, minP float64) {
	unit := r.deviation(0.5) * math.Sqrt2
	return math.Erfc(math.Abs(r.above-0.5) / unit), math.Erfc(0.5 / unit)
}

// interval returns the confidence interval for critical value z.
func (r rank) interval(z float64) (low, high float64) {
	lowest := func(above float64) float64 {
		from, to := 0.0, above
		for range 60 {
			if t := (from + to) / 2; above-t > z*r.deviation(t) {
				from = t
			} else {
				to = t
			}
		}
		return from
	}
	return lowest(r.above), 1 - lowest(1-r.above)
}

// hypothesis is the result of one statistical test.
type hypothesis struct {
	// The observed and the smallest attainable p-value.
	p, minP float64
	// adjusted is the lowest false discovery rate at which it is significant.
	adjusted float64
	// report appends the finding, given the adjusted p-value and the critical value.
	report func(r *Report, p, z float64)
}

// adjustFDR sets the adjusted p-values, using 1 for untestable hypotheses. It returns the number of
// testable hypotheses and the critical value for the intervals of the significant ones.
func adjustFDR(hypotheses []*hypothesis, rate float64) (compared int, z float64) {
	slices.SortFunc(hypotheses, func(a, b *hypothesis) int { return cmp.Compare(a.minP, b.minP) })

	within := func(k int) int {
		n, _ := slices.BinarySearchFunc(hypotheses, rate/float64(k), compareMinP)
		return n
	}

	k := 1
	for within(k) > k {
		k++
	}

	compared = within(k)
	for _, t := range hypotheses[compared:] {
		t.adjusted = 1
	}

	hypotheses = hypotheses[:compared]
	slices.SortFunc(hypotheses, func(a, b *hypothesis) int { return cmp.Compare(a.p, b.p) })

	harmonic := 0.0
	for i := range hypotheses {
		harmonic += 1 / float64(i+1)
	}

	lowest, accepted := 1.0, 0
	for i, t := range slices.Backward(hypotheses) {
		lowest = min(lowest, t.p*float64(compared)*harmonic/float64(i+1))
		t.adjusted = lowest
		if lowest <= rate {
			accepted = max(accepted, i+1)
		}
	}

	if accepted == 0 {
		return compared, 0
	}

	return compared, math.Sqrt2 * math.Erfcinv(rate*float64(accepted)/(float64(compared)*harmonic))
}

// compareMinP makes a binary search find the first hypothesis that cannot reach level.
func compareMinP(t *hypothesis, level float64) int {
	if t.minP <= level {
		return -1
	}
	return 1
}
