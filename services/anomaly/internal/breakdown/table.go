package breakdown

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/anomaly/localize"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Limits of a table, which bound the time and memory of a search.
const maxGroups, maxAttributes = 10_000, 12

var errTooManyGroups = unavailableError(fmt.Sprintf("the service has more than %d series of this measure", maxGroups))

// aggregation defines how the values of groups combine.
type aggregation int

const (
	sum        aggregation = iota // rates
	mean                          // gauges and durations
	proportion                    // a mean of zeros and ones
)

// group holds the points of one combination of all attributes.
type group struct {
	attributes     map[string]string
	before, during summary
}

func (g group) values(attributes []string) (values []string) {
	for _, name := range attributes {
		values = append(values, g.attributes[name])
	}
	return values
}

// key joins strings with a byte that does not occur in UTF-8.
func key(parts []string) string { return strings.Join(parts, "\xff") }

type table struct {
	aggregation aggregation
	groups      []group
	anomalous   map[string]string // attributes of the anomaly's group, or nil if it covers all groups
}

// valueCounts returns the number of groups by attribute and value.
func valueCounts(groups []group) map[string]map[string]int {
	counts := map[string]map[string]int{}
	for _, g := range groups {
		for name, value := range g.attributes {
			if counts[name] == nil {
				counts[name] = map[string]int{}
			}
			counts[name][value]++
		}
	}
	return counts
}

// attributes returns the attributes that vary during the anomaly. Those with the fewest values come
// last, which gives them priority in ties and above maxAttributes.
func (t table) attributes() []string {
	var groups []group
	for _, g := range t.groups {
		if g.during.points != 0 {
			groups = append(groups, g)
		}
	}

	counts := valueCounts(groups)
	maps.DeleteFunc(counts, func(name string, byValue map[string]int) bool {
		return byValue[groups[0].attributes[name]] == len(groups)
	})

	// Sort by descending number of values and then by name.
	names := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		if c := cmp.Compare(len(counts[b]), len(counts[a])); c != 0 {
			return c
		}
		return strings.Compare(a, b)
	})
	return names[max(0, len(names)-maxAttributes):]
}

func (t table) leaves(attributes []string) localize.Table {
	out := localize.Table{Attributes: attributes, Ratio: t.aggregation != sum}
	peers := newPeers(t.groups, attributes)
	for _, g := range t.groups {
		baseline, weight := g.before, 1.0
		l := localize.Leaf{Values: g.values(attributes)}
		if out.Ratio {
			weight = g.during.weight
			if baseline.weight == 0 {
				baseline = peers.baseline(g)
			}

			l.ActualDenominator, l.ExpectedDenominator = weight, weight
		}

		l.Actual, l.Expected = weight*g.during.mean(), weight*baseline.mean()
		l.Variance = weight * weight * baseline.forecastVariance(g.during.weight)
		if t.aggregation == proportion {
			l.Variance = max(l.Variance, l.Actual) // Poisson noise, which a baseline of zeros lacks
		}

		out.Leaves = append(out.Leaves, l)
	}
	return out
}

// explains distinguishes a cause of the anomaly from an unrelated change at the same time.
func (t table) explains(c localize.Cause, direction anomalyv1.Direction) bool {
	if t.anomalous == nil {
		return (c.Actual < c.Expected) == (direction == anomalyv1.Direction_DIRECTION_DOWN)
	}

	for name, value := range c.Attributes {
		if t.anomalous[name] != value {
			return false
		}
	}
	return true
}
