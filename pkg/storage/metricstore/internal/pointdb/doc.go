// Package pointdb stores the points that an append-only TSDB cannot: increments, deltas and
// out-of-order samples. Each point is a Pebble row keyed by series and time, so the contents do not
// depend on the order of writes. Increments and deltas become cumulative when they are read.
//
// A table is divided into partitions of six hours, which are the unit of deletion:
//
//	prefix partition 'm'                    → time of the last write
//	prefix partition 's'   series           → kind, labels
//	prefix partition 0     series time [id] → start time, value
//	prefix partition level series time      → time of the last point, sum
//
// Levels 1 to 3 are rollups over 5 minutes, 1 hour and 6 hours. A rollup exists for each non-empty
// interval before the one that contains the series' newest point. An in-order write therefore
// usually touches one row, and a late write also recomputes the rollups that contain it.
//
// Times are Unix milliseconds. Intervals exclude their start and include their end.
package pointdb
