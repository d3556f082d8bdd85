package control

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// MergedFaults holds the faults of several registries, aggregated by cause and location.
type MergedFaults []*assemblyv1.ControlFault

// MergeFaults combines fault lists and takes ownership of their elements.
func MergeFaults(lists ...[]*assemblyv1.ControlFault) MergedFaults {
	known := make(map[faultKey]*assemblyv1.ControlFault)
	for _, f := range slices.Concat(lists...) {
		key := faultKey{Cause(f.GetCause()), Location{f.GetClientId(), f.GetServiceId(), f.GetOperation()}}
		merged := known[key]
		if merged == nil {
			known[key] = f
			continue
		}
		if f.GetLastTime().AsTime().After(merged.GetLastTime().AsTime()) {
			merged, f = f, merged
			known[key] = merged
		}
		if f.GetFirstTime().AsTime().Before(merged.GetFirstTime().AsTime()) {
			merged.FirstTime = f.GetFirstTime()
		}

		merged.Count += f.GetCount()
		for _, t := range f.GetTraceIds() {
			if len(merged.GetTraceIds()) < maxExamples && !slices.Contains(merged.GetTraceIds(), t) {
				merged.TraceIds = append(merged.TraceIds, t)
			}
		}
	}

	all := make(MergedFaults, 0, len(known))
	for _, f := range known {
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b *assemblyv1.ControlFault) int { return sortKeyOf(a).compare(sortKeyOf(b)) })
	return all
}

// sortKey orders faults most recent first, breaking ties by a hash of cause and location.
type sortKey struct {
	last   int64 // Unix ns
	digest uint64
}

func sortKeyOf(f *assemblyv1.ControlFault) sortKey {
	text := fmt.Sprintf("%q %q %q %q", f.GetCause(), f.GetClientId(), f.GetServiceId(), f.GetOperation())
	return sortKey{f.GetLastTime().AsTime().UnixNano(), xxhash.Sum64String(text)}
}

// compare orders keys by last occurrence, newest first, and then by digest.
func (k sortKey) compare(o sortKey) int {
	if k.last != o.last {
		return cmp.Compare(o.last, k.last)
	}
	return cmp.Compare(k.digest, o.digest)
}

// List is like FaultRegistry.List.
func (mf MergedFaults) List(q Query) (page []*assemblyv1.ControlFault, next string, err error) {
	var after sortKey
	if q.Cursor != "" {
		if _, err := fmt.Sscanf(q.Cursor, "%d-%x", &after.last, &after.digest); err != nil {
			return nil, "", fmt.Errorf("%w: expected a timestamp and a hash, got %q", ErrCursor, q.Cursor)
		}
	}

	for _, f := range mf {
		isOnEarlierPage := q.Cursor != "" && sortKeyOf(f).compare(after) <= 0
		if isOnEarlierPage || !q.matches(f) {
			continue
		}
		if len(page) == q.Limit {
			last := sortKeyOf(page[len(page)-1])
			return page, fmt.Sprintf("%d-%x", last.last, last.digest), nil
		}

		page = append(page, f)
	}
	return page, "", nil
}
