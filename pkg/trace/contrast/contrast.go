// Package contrast finds statistically significant differences between a selected set of traces and
// a baseline: features whose frequency differs, and operations whose self time or call count
// differs.
//
// A feature is a boolean property of a trace, such as a service, operation, call path, error, event
// or attribute value. Traces are weighted by adjusted count. Frequencies are conditional on a
// parent feature: an attribute's service, an error's operation or a path's prefix. A service
// present in only one set therefore yields one finding rather than one per attribute.
//
// # Statistics
//
// The effective sample size of a proportion is the smaller of Kish's (Σw)²/Σw² and the size implied
// by its variance (Korn and Graubard, Survey Methodology 24, 1998).
//
// Proportions are compared with Fisher's exact test and other values with the Mann-Whitney U test.
// Features too rare or too common to reach significance, such as IDs, are excluded (Tarone,
// Biometrics 46, 1990). The false discovery rate is controlled under arbitrary dependence
// (Benjamini and Yekutieli, Annals of Statistics 29, 2001), and intervals are adjusted for
// selection (Benjamini and Yekutieli, JASA 100, 2005).
//
// # Limits
//
// Once a cardinality limit is reached, new features are ignored and the report notes it. Counts of
// known features stay exact. Interleave traces from both sets so that neither exhausts the limits.
package contrast

import (
	"cmp"
	"slices"
)

// Set identifies one side of a comparison.
type Set uint8

// The two sides of a comparison.
const (
	Selected Set = iota
	Baseline
)

// Kind is the type of a feature.
type Kind uint8

// Feature kinds, most general first.
const (
	// Service is the presence of a service.
	Service Kind = iota + 1
	// Operation is the presence of a span name in a service.
	Operation
	// Failure is an error in an operation. Its value is the status message.
	Failure
	// The attribute kinds are the presence of a key, or a key and value, in a service.
	ResourceAttribute
	SpanAttribute
	EventAttribute
	// Event is the presence of a span event in a service.
	Event
	// Path is a call path from the top of the trace.
	Path
)

const (
	// maxFeatures limits all features; maxValues limits those that differ only in their last key
	// part.
	maxFeatures, maxValues = 1 << 17, 1 << 10
	// maxText is the length in bytes at which key parts are truncated.
	maxText = 256
	// maxDepth limits the length of Path features.
	maxDepth = 64
	// none is the null feature index.
	none int32 = -1
	// separator delimits key parts. It does not occur in valid UTF-8.
	separator = 0xff
)

// Contrast accumulates two sets of traces. It is not safe for concurrent use.
type Contrast struct {
	features []featureStats
	// index maps a key (a kind followed by parts) to its position in features.
	index map[string]int32
	// values counts features by key prefix, that is, without the last part.
	values map[string]int
	// partial holds the prefixes that exceeded maxValues.
	partial map[string]bool
	full    bool
	// operations is keyed by feature index.
	operations map[int32]*operationStats
	durations  histogram
	sets       [2]size

	trace traceState
	key   []byte
}

// size holds a set's sum of weights and sum of squared weights.
type size struct {
	weight, square float64
}

// featureStats counts the traces that have a feature.
type featureStats struct {
	key string
	// parent is the feature that this one is conditional on, or none.
	parent int32
	// depth is the greatest span depth at which it occurred, up to maxDepth.
	depth int
	// Sums of trace weights and squared weights, by set.
	weight, square [2]float64
	// Trace count and sum of trace hashes. Both are equal for features that always co-occur.
	traces, hash uint64
	last         int
	// isCondition is true for a feature that is only the parent of others, and is not tested.
	isCondition bool
}

// operationStats holds an operation's self time and call count per trace.
type operationStats struct{ selfTime, calls histogram }

// New returns an empty Contrast.
func New() *Contrast {
	return &Contrast{
		index: make(map[string]int32), values: make(map[string]int), partial: make(map[string]bool), operations: make(map[int32]*operationStats),
	}
}

// begin starts a new trace.
func (c *Contrast) begin(set Set, weight float64) {
	s := &c.sets[set]
	s.weight += weight
	s.square += weight * weight
	c.trace.begin(set, weight)
}

// record counts a feature at most once for the current trace, which must have its parent. It
// returns the feature's index, or none if over a limit, and whether the trace already had it.
func (c *Contrast) record(parent int32, kind Kind, service string, rest ...[]byte) (feature int32, seen bool) {
	key := append(append(c.key[:0], byte(kind)), service...)
	prefix := 1
	for _, part := range rest {
		prefix = len(key)
		key = append(append(key, separator), part[:min(len(part), maxText)]...)
	}

	c.key = key
	i, known := c.index[string(key)]
	if !known {
		i = c.admit(key, prefix)
		if i == none {
			return none, false
		}

		c.features[i].parent = parent
	}

	f, t := &c.features[i], &c.trace
	f.depth = max(f.depth, t.depth)
	if f.last == t.number {
		return i, true
	}

	f.last = t.number
	f.weight[t.set] += t.weight
	f.square[t.set] += t.weight * t.weight
	f.traces++
	f.hash += t.hash
	return i, false
}

// admit adds a feature if the limits allow. Rejection is permanent, so no count is ever partial.
func (c *Contrast) admit(key []byte, prefix int) int32 {
	if len(c.features) == maxFeatures {
		c.full = true
		return none
	}
	if c.values[string(key[:prefix])] == maxValues {
		c.partial[string(key[:prefix])] = true
		return none
	}
	c.values[string(key[:prefix])]++
	i := int32(len(c.features))
	c.features = append(c.features, featureStats{key: string(key)})
	c.index[c.features[i].key] = i
	return i
}

// group holds one or more features that always co-occur, and their exact complements.
type group struct{ features, complement []int32 }

// fingerprint identifies a set of traces.
type fingerprint struct{ traces, hash uint64 }

// groupFeatures partitions the features into groups.
func (c *Contrast) groupFeatures() []group {
	var all fingerprint
	for n := 1; n <= c.trace.number; n++ {
		all.traces++
		all.hash += splitMix64(uint64(n))
	}

	at := make(map[fingerprint]int)
	var groups []group
	for i := range c.features {
		f, population := &c.features[i], all
		if f.isCondition {
			continue
		}
		if f.parent != none {
			population = fingerprint{c.features[f.parent].traces, c.features[f.parent].hash}
		}
		if g, known := at[fingerprint{f.traces, f.hash}]; known {
			groups[g].features = append(groups[g].features, int32(i))
		} else if g, known = at[fingerprint{population.traces - f.traces, population.hash - f.hash}]; known {
			groups[g].complement = append(groups[g].complement, int32(i))
		} else {
			at[fingerprint{f.traces, f.hash}] = len(groups)
			groups = append(groups, group{features: []int32{int32(i)}})
		}
	}

	for _, g := range groups {
		slices.SortFunc(g.features, c.compareGenerality)
		slices.SortFunc(g.complement, c.compareGenerality)
	}
	return groups
}

// compareGenerality orders features by kind and then by descending population. Deeper failures come
// first, because errors propagate upwards.
func (c *Contrast) compareGenerality(i, j int32) int {
	a, b := &c.features[i], &c.features[j]
	if order := cmp.Compare(a.key[0], b.key[0]); order != 0 {
		return order
	}
	if Kind(a.key[0]) == Failure && a.depth != b.depth {
		return cmp.Compare(b.depth, a.depth)
	}
	if order := cmp.Compare(c.population(j), c.population(i)); order != 0 {
		return order
	}
	return cmp.Compare(a.key, b.key)
}

// population returns the number of traces in which a feature could occur.
func (c *Contrast) population(feature int32) uint64 {
	if at := c.features[feature].parent; at != none {
		return c.features[at].traces
	}
	return uint64(c.trace.number)
}
