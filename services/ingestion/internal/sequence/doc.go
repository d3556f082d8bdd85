// Package sequence detects gaps, duplicates and reordering in sequence-numbered streams.
//
// A sender numbers its items from 1, and each batch states the range it covers. A Tracker follows
// one stream:
//
//	1 ........ floor ........................... top
//	  untracked  |  received, except for holes  |  not seen yet
//	             |  lost holes  |  open holes   |
//
// Skipped numbers form a hole. It stays open to reordered batches for Limits.Batches batches or
// Limits.Wait, whichever ends first, and is then reported as a Gap. Numbers that arrive even later
// are Recovered. Holes only open at the top, so they are ordered by age.
//
// As in RTP (RFC 3550, appendix A.1), a batch more than Limits.MaxJump away is ignored as
// Implausible unless the next batch continues it. The tracker then resynchronizes without counting
// the skipped range as lost.
//
// A repeated number is always a duplicate: a restarted sender must use a new stream, or the caller
// must call Set.Remove. A stream joined midway is tracked from that point. Beyond Limits.Holes
// holes, the lowest is declared lost and numbers up to it count as Old. A stream balanced over
// several ingestion instances shows gaps at each.
//
// The package takes the time as an argument. Its types are not safe for concurrent use.
package sequence
