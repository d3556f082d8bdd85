package fanout

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// flatten concatenates the rows of all responses.
func flatten[A, R any](responses []A, rows func(A) []R) (all []R) {
	for _, a := range responses {
		all = append(all, rows(a)...)
	}
	return all
}

// mergeByKey merges rows with equal keys, in order of first occurrence. Rows with a unique key are
// returned unchanged.
func mergeByKey[R any, K comparable](rows []R, key func(R) K, merge func([]R) R) []R {
	at := make(map[K]int, len(rows))
	var parts [][]R
	for _, r := range rows {
		k := key(r)
		i, known := at[k]
		if !known {
			i = len(parts)
			at[k] = i
			parts = append(parts, nil)
		}

		parts[i] = append(parts[i], r)
	}
	var out []R
	for _, p := range parts {
		if len(p) == 1 {
			out = append(out, p[0])
			continue
		}

		out = append(out, merge(p))
	}
	return out
}

func sum[R any, N uint32 | uint64 | float64](parts []R, get func(R) N) (n N) {
	for _, p := range parts {
		n += get(p)
	}
	return n
}

// mean returns the mean of the non-nil values weighted by item count, or nil if there are none.
func mean[R any](parts []R, items func(R) uint64, get func(R) *float64) *float64 {
	var total, weight float64
	for _, p := range parts {
		if v := get(p); v != nil {
			total += *v * float64(items(p))
			weight += float64(items(p))
		}
	}
	if weight == 0 {
		return nil
	}

	total /= weight
	return &total
}

// meanTime is mean for durations.
func meanTime[R any](parts []R, items func(R) uint64, get func(R) *durationpb.Duration) *durationpb.Duration {
	seconds := mean(parts, items, func(r R) *float64 {
		if get(r) == nil {
			return nil
		}

		s := get(r).AsDuration().Seconds()
		return &s
	})
	if seconds == nil {
		return nil
	}
	return durationpb.New(time.Duration(*seconds * float64(time.Second)))
}

// compareTime orders timestamps, with nil first.
func compareTime(a, b *timestamppb.Timestamp) int {
	if c := cmp.Compare(a.GetSeconds(), b.GetSeconds()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetNanos(), b.GetNanos())
}

// latest returns the part with the latest time.
func latest[R any](parts []R, at func(R) *timestamppb.Timestamp) R {
	return slices.MaxFunc(parts, func(a, b R) int { return compareTime(at(a), at(b)) })
}

// earliest returns the part with the earliest time.
func earliest[R any](parts []R, at func(R) *timestamppb.Timestamp) R {
	return slices.MinFunc(parts, func(a, b R) int { return compareTime(at(a), at(b)) })
}

// mergeRejections sums counts by reason and sorts them by reason.
func mergeRejections[R any](parts []R, get func(R) []*ingestionv1.RejectedCount) []*ingestionv1.RejectedCount {
	type count = ingestionv1.RejectedCount
	all := mergeByKey(flatten(parts, get), (*count).GetReason, func(same []*count) *count {
		return &count{Reason: same[0].GetReason(), Items: sum(same, (*count).GetItems)}
	})
	slices.SortFunc(all, func(a, b *count) int { return cmp.Compare(a.GetReason(), b.GetReason()) })
	return all
}

// mergeLag approximates the combined quantiles by their weighted mean. Like the exact values, it
// lies between the quantiles of the parts.
func mergeLag[R any](parts []R, get func(R) *ingestionv1.Lag) *ingestionv1.Lag {
	type lag = ingestionv1.Lag
	var lags []*lag

	for _, p := range parts {
		if get(p).GetItems() > 0 {
			lags = append(lags, get(p))
		}
	}
	if len(lags) == 0 {
		return nil
	}
	return &lag{
		Items: sum(lags, (*lag).GetItems), P50: meanTime(lags, (*lag).GetItems, (*lag).GetP50), P99: meanTime(lags, (*lag).GetItems, (*lag).GetP99),
	}
}

// mergeQuality averages the quality measures. Timeliness is weighted by the lag sample size.
func mergeQuality[R interface {
	GetLag() *ingestionv1.Lag
	GetQuality() *ingestionv1.Quality
}](parts []R, items func(R) uint64,
) *ingestionv1.Quality {
	lagItems := func(r R) uint64 { return r.GetLag().GetItems() }
	return &ingestionv1.Quality{
		Completeness:      mean(parts, items, func(r R) *float64 { return r.GetQuality().Completeness }),
		Accuracy:          mean(parts, items, func(r R) *float64 { return r.GetQuality().Accuracy }),
		Consistency:       mean(parts, items, func(r R) *float64 { return r.GetQuality().Consistency }),
		TimelinessSeconds: mean(parts, lagItems, func(r R) *float64 { return r.GetQuality().TimelinessSeconds }),
	}
}
