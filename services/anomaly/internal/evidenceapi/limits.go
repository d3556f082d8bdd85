package evidenceapi

import (
	"fmt"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/storage/metricstore"
)

// These limits bound the cost of a read.
const (
	// maxStreams is the number of OTLP streams that are read, not counting as many of state metrics.
	maxStreams = 5000
	// maxSubjects is the number of resources, instances, operations, edges or log templates above which
	// only those of the preferred services are read.
	maxSubjects = 2000
)

// limitDetail removes the groups of other than the preferred services if more than maxSubjects are active in
// the range. Items series are merged by service instead, because they show which times have data.
func (r *reader) limitDetail(f *family, groups map[subject][]metricstore.DerivedSeries) {
	if f.detail == "" || !r.exceedsMaxSubjects(groups) {
		return
	}

	merged := map[subject][]metricstore.DerivedSeries{}

	for s, group := range groups {
		if r.preferred[s.resource.id] || r.preferred[s.peer.id] {
			continue
		}

		delete(groups, s)

		if f.rate == evidence.Items {
			service := withoutInstance(s)
			merged[service] = append(merged[service], group...)
		}
	}

	maps.Copy(groups, merged)

	warning := fmt.Sprintf("There are more than %d %s. They were read only for the affected services.", maxSubjects, f.detail)
	r.out.Warnings = append(r.out.Warnings, warning)
}

func (r *reader) exceedsMaxSubjects(groups map[subject][]metricstore.DerivedSeries) bool {
	if len(groups) <= maxSubjects {
		return false
	}

	increased := func(s metricstore.DerivedSeries) bool { return s.Increased(r.in.GetRange().GetStart(), r.end) }
	active := 0

	for _, group := range groups {
		if slices.ContainsFunc(group, increased) {
			active++
		}
		if active > maxSubjects {
			return true
		}
	}
	return false
}
