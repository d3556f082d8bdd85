package backend

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// maxMetrics limits the metric families that are considered.
const maxMetrics = 1000

// family is a metric that is read completely or not at all, because a part of its series would
// distort sums and ratios.
type family struct {
	name           string
	isDistribution bool
	// members has the names of its Prometheus metrics, or its ClickHouse table.
	members []string
	// size is the number of series in Prometheus, and of points in ClickHouse.
	size     int
	priority priority
}

// priority orders metrics by their value for diagnosis, highest first.
type priority int

const (
	knownRequests priority = iota
	known
	guessed
	unclassified
)

// rankFamilies returns the metrics that diagnosis can use, most useful first.
func rankFamilies(d *download, all []*family) (ranked []*family) {
	for _, f := range all {
		meaning := semantics.Default().Resolve(semantics.Series{Name: f.name, Distribution: f.isDistribution})
		class, isListed := semantics.Default().Class(f.name)

		switch {
		case class == semantics.Ignored:
			continue
		case class == semantics.Latency, class == semantics.Errors, class == semantics.Traffic:
			f.priority = knownRequests
		case isListed:
			f.priority = known
		case meaning.Class != semantics.Unknown && meaning.Class != semantics.Ignored:
			f.priority = guessed
		default:
			f.priority = unclassified
		}

		ranked = append(ranked, f)
	}
	sortFamilies(ranked)

	if len(ranked) > maxMetrics {
		d.warn("considered only the %d most useful of %d metrics", maxMetrics, len(ranked))
		return ranked[:maxMetrics]
	}
	return ranked
}

func sortFamilies(families []*family) {
	slices.SortFunc(families, func(a, b *family) int {
		return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(a.size, b.size), cmp.Compare(a.name, b.name))
	})
}

// selectFamilies returns the most useful of the ranked metrics whose sizes add up to at most limit.
func selectFamilies(d *download, ranked []*family, limit int, unit string) (selected []*family) {
	const maxExamples = 5

	sortFamilies(ranked)

	var skipped []string

	remaining := limit
	for _, f := range ranked {
		switch {
		case f.size > remaining:
			skipped = append(skipped, f.name)
		case f.size > 0:
			selected = append(selected, f)
			remaining -= f.size
		}
	}

	if len(skipped) > 0 {
		d.warn("skipped %d of %d metrics, such as %s, to stay within %d %s; a shorter range includes more",
			len(skipped), len(ranked), strings.Join(skipped[:min(len(skipped), maxExamples)], ", "), limit, unit)
	}
	return selected
}
