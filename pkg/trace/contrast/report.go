package contrast

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/trace/flame"
)

// Report is the result of a comparison.
type Report struct {
	// Duration compares trace durations.
	Duration Shift
	// Findings is sorted by descending lower confidence bound of the absolute difference.
	Findings []Finding
	// Shifts lists self times and then call counts, each by descending difference of medians.
	Shifts []Shift
	// Compared is the number of testable hypotheses. Co-occurring features count once.
	Compared int
	// Partial lists the features whose values exceeded the cardinality limit.
	Partial []Feature
	// Full reports that the overall feature limit was exceeded.
	Full bool
}

// Feature is a boolean property of a trace.
type Feature struct {
	Kind    Kind
	Service string
	// Name of the operation, attribute or event.
	Name string
	// Value is the attribute value or error message. Without HasValue, any value matches.
	Value    string
	HasValue bool
	// Ancestors is the call path from the top of the trace to the caller.
	Ancestors []flame.Frame
}

// Finding is a group of co-occurring features whose frequency differs between the sets.
type Finding struct {
	// Features is ordered most general first.
	Features []Feature
	// Complement lists features that occur exactly where Features could occur but do not.
	Complement []Feature
	// Others counts further significant values of the same attribute.
	Others int
	// Selected and Baseline are the conditional frequencies of the first feature, from 0 to 1.
	Selected, Baseline float64
	// Difference is Selected minus Baseline.
	Difference Estimate
}

// Shift is a difference between two distributions.
type Shift struct {
	// Frame is the operation.
	Frame flame.Frame
	// Calls reports that the values are span counts rather than self time in nanoseconds.
	Calls bool
	// Selected and Baseline are medians over the traces that contain the operation.
	Selected, Baseline float64
	// Difference is Cliff's delta, from -1 to 1. It is positive if selected values tend to be
	// higher.
	Difference Estimate
}

// Estimate is an effect size with its confidence interval.
type Estimate struct {
	Value, Low, High float64
	// P is the FDR-adjusted p-value, except in Report.Duration, where it is unadjusted.
	P float64
}

// minEffect returns the lower confidence bound of the absolute effect.
func (e Estimate) minEffect() float64 { return max(e.Low, -e.High) }

// Report compares the sets, controlling the false discovery rate at rate.
func (c *Contrast) Report(rate float64) Report {
	r := Report{Full: c.full}
	for prefix := range c.partial {
		r.Partial = append(r.Partial, c.feature(prefix))
	}

	slices.SortFunc(r.Partial, compareFeatures)
	if c.sets[Selected].weight == 0 || c.sets[Baseline].weight == 0 {
		return r
	}

	hypotheses := append(c.testFeatures(), c.testOperations()...)
	compared, z := adjustFDR(hypotheses, rate)
	r.Compared = compared
	for _, t := range hypotheses {
		if t.adjusted <= rate {
			t.report(&r, t.adjusted, z)
		}
	}

	if hasDurations := c.durations.size(Selected).weight > 0; hasDurations {
		p, _ := c.durations.rank().test()
		r.Duration = c.durations.shift(p, math.Sqrt2*math.Erfcinv(rate))
	}

	slices.SortStableFunc(r.Findings, compareFindings)
	r.Findings = collapseValues(r.Findings)
	slices.SortStableFunc(r.Shifts, compareShifts)
	return r
}

// compareFindings orders findings by descending minimum effect, then by their first feature.
func compareFindings(a, b Finding) int {
	if c := cmp.Compare(b.Difference.minEffect(), a.Difference.minEffect()); c != 0 {
		return c
	}
	return compareFeatures(a.Features[0], b.Features[0])
}

// compareShifts puts shifts in call counts last, then orders by descending size, then by frame.
func compareShifts(a, b Shift) int {
	if a.Calls != b.Calls {
		if a.Calls {
			return 1
		}
		return -1
	}
	if c := cmp.Compare(math.Abs(b.Selected-b.Baseline), math.Abs(a.Selected-a.Baseline)); c != 0 {
		return c
	}
	return cmp.Compare(a.Frame.String(), b.Frame.String())
}

// collapseValues keeps the first finding per attribute so that no attribute dominates the report.
func collapseValues(findings []Finding) []Finding {
	type attribute struct {
		kind          Kind
		service, name string
	}
	at := make(map[attribute]int)
	kept := findings[:0]

	for _, f := range findings {
		lead := f.Features[0]
		key := attribute{lead.Kind, lead.Service, lead.Name}
		if i, known := at[key]; known && lead.HasValue {
			kept[i].Others++
			continue
		}

		at[key] = len(kept)
		kept = append(kept, f)
	}
	return kept
}

// testFeatures tests each group of features.
func (c *Contrast) testFeatures() (hypotheses []*hypothesis) {
	for _, g := range c.groupFeatures() {
		a, b := c.proportion(Selected, g.features[0]), c.proportion(Baseline, g.features[0])
		if a.value < b.value && len(g.complement) > 0 {
			g.features, g.complement = g.complement, g.features
			a, b = c.proportion(Selected, g.features[0]), c.proportion(Baseline, g.features[0])
		}
		if a.size == 0 || b.size == 0 {
			continue
		}

		hits, total := a.count()
		baselineHits, baselineTotal := b.count()
		p, minP := fisherExact(hits, total, baselineHits, baselineTotal)
		hypotheses = append(hypotheses, &hypothesis{p: p, minP: minP, report: func(r *Report, p, z float64) {
			low, high := difference(a, b, z)
			r.Findings = append(r.Findings, Finding{
				Features: c.list(g.features), Complement: c.list(g.complement), Selected: a.value, Baseline: b.value,
				Difference: Estimate{a.value - b.value, low, high, p},
			})
		}})
	}
	return hypotheses
}

// proportion returns a feature's frequency in set, conditional on its parent.
func (c *Contrast) proportion(set Set, feature int32) proportion {
	f, population := &c.features[feature], c.sets[set]
	if f.parent != none {
		population = size{weight: c.features[f.parent].weight[set], square: c.features[f.parent].square[set]}
	}
	return population.proportion(f.weight[set], f.square[set])
}

// list decodes features, omitting a bare key if one of its values is also listed.
func (c *Contrast) list(features []int32) (list []Feature) {
	valued := make(map[string]bool)
	for _, i := range features {
		key := c.features[i].key
		valued[key[:max(strings.LastIndexByte(key, separator), 0)]] = true
	}

	for _, i := range features {
		if !valued[c.features[i].key] {
			list = append(list, c.feature(c.features[i].key))
		}
	}
	return list
}

// testOperations tests the self time and call count of each operation present in both sets.
func (c *Contrast) testOperations() (hypotheses []*hypothesis) {
	for operation, w := range c.operations {
		for _, calls := range []bool{false, true} {
			h := w.selfTime
			if calls {
				h = w.calls
			}
			if h.size(Selected).weight == 0 || h.size(Baseline).weight == 0 {
				continue
			}

			p, minP := h.rank().test()
			hypotheses = append(hypotheses, &hypothesis{p: p, minP: minP, report: func(r *Report, p, z float64) {
				s, f := h.shift(p, z), c.feature(c.features[operation].key)
				s.Frame, s.Calls = flame.Frame{Service: f.Service, Operation: f.Name}, calls
				r.Shifts = append(r.Shifts, s)
			}})
		}
	}
	return hypotheses
}

func (h histogram) rank() rank {
	above, n := h.above(Selected)
	_, m := h.above(Baseline)
	return rank{above, n, m}
}

func (h histogram) shift(p, z float64) Shift {
	r := h.rank()
	low, high := r.interval(z)
	return Shift{Selected: h.median(Selected), Baseline: h.median(Baseline), Difference: Estimate{2*r.above - 1, 2*low - 1, 2*high - 1, p}}
}

// feature decodes a key.
func (c *Contrast) feature(key string) Feature {
	parts := strings.SplitN(key[1:], string([]byte{separator}), 3)
	f := Feature{Kind: Kind(key[0]), Service: parts[0]}
	if len(parts) > 1 {
		f.Name = strings.ToValidUTF8(parts[1], "") // truncation may have split a rune
	}
	if len(parts) < 3 {
		return f
	}
	if f.Kind != Path {
		f.Value, f.HasValue = strings.ToValidUTF8(parts[2], ""), true
		return f
	}

	for parent, err := strconv.Atoi(parts[2]); err == nil && parent != int(none); {
		caller := strings.SplitN(c.features[parent].key[1:], string([]byte{separator}), 3)
		f.Ancestors = append(f.Ancestors, flame.Frame{Service: caller[0], Operation: caller[1]})
		parent, err = strconv.Atoi(caller[2])
	}
	slices.Reverse(f.Ancestors)
	return f
}

// compareFeatures orders features by kind, number of ancestors, service, name and value.
func compareFeatures(a, b Feature) int {
	switch {
	case a.Kind != b.Kind:
		return cmp.Compare(a.Kind, b.Kind)
	case len(a.Ancestors) != len(b.Ancestors):
		return cmp.Compare(len(a.Ancestors), len(b.Ancestors))
	case a.Service != b.Service:
		return cmp.Compare(a.Service, b.Service)
	case a.Name != b.Name:
		return cmp.Compare(a.Name, b.Name)
	}
	return cmp.Compare(a.Value, b.Value)
}

// String returns a one-line description.
func (f Feature) String() string {
	named := f.Service + " " + f.Name
	switch {
	case f.Kind == Service:
		return f.Service
	case f.Kind == Failure && f.HasValue:
		return fmt.Sprintf("%s fails: %q", named, f.Value)
	case f.Kind == Failure:
		return named + " fails"
	case f.Kind == Event:
		return f.Service + " event " + f.Name
	case f.Kind == Path:
		for _, c := range slices.Backward(f.Ancestors) {
			named = c.String() + " > " + named
		}
		return named
	case f.HasValue:
		return named + "=" + f.Value
	case f.Kind != Operation:
		return named + "=any"
	}
	return named
}
