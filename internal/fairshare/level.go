package fairshare

import "slices"

// Level returns the max-min fair limit for consumers whose usage can be reclaimed: the total fits
// in capacity once every usage above the limit is reduced to it. If the total already fits, Level
// returns capacity.
func Level(capacity int64, usage []int64) int64 {
	left := capacity
	for i, u := range slices.Sorted(slices.Values(usage)) {
		if share := left / int64(len(usage)-i); u > share {
			return share
		}

		left -= u
	}
	return capacity
}
