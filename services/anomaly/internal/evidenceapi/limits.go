package evidenceapi

import (
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/storage/metricstore"
)

// The caller omits the services that a diagnosis does not need. These limits bound what the rest may cost.
const (
	// maxStreams is the number of OTLP streams that are read, not counting as many of state metrics.
	maxStreams = 5000
	// maxSubjects is the number of resources, instances, operations, edges or log templates above which
	// only those of the preferred services are read.
	maxSubjects = 2000
)

// reportLimit records in the response that a limit was reached. preferred has the IDs that determined
// which series were read.
func (r *reader) reportLimit(warning string, preferred []string) {
	r.out.Selection = xxhash.Sum64(fmt.Append(nil, r.out.GetSelection(), warning, slices.Sorted(slices.Values(preferred))))
	r.out.Warnings = append(r.out.Warnings, warning)
}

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
			service, _ := withoutInstance(s)
			merged[service] = append(merged[service], group...)
		}
	}

	maps.Copy(groups, merged)

	warning := fmt.Sprintf("There are more than %d %s. They were read only for the affected services and their neighbors.", maxSubjects, f.detail)
	r.reportLimit(warning, r.in.GetServices())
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
