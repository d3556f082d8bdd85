// Package decide implements the replicated table of sampling decisions. It does no I/O and reads no
// clock. The same proposals in the same order produce the same state, regardless of batching.
//
// Invariants:
//   - A trace is identified by its tenant and its ID. All tenants share the Limits.
//   - The first decision of a trace wins for as long as it is retained. The only exception is an
//     Upgrade proposal, which can replace a drop with a keep.
//   - Each new decision evicts up to two of the oldest if they exceed the Limits. Limits are set by
//     a command, so all replicas evict identically. An idle table evicts nothing.
//   - The horizon is the time of the newest evicted decision. An unknown trace that started at or
//     before it (rounded down to seconds) may already have been decided, so it is reported as
//     expired and not decided again.
//   - A malformed command changes nothing.
//
// # Clock skew
//
// After the first eviction, backfilled traces and traces from a clock that lags behind the horizon
// are reported as expired. A trace can be decided again after eviction if its start is unknown or
// later than its first decision. A jump of the leader's clock never evicts early. A leader clock
// that stays ahead by more than the retention makes all traces appear expired until it is corrected.
//
// # Encoding
//
// A command is encoded as:
//
//	version 1 byte = 3, kind 1 byte, body
//	1 proposals: time varint, sections to the end, each
//	  kind 1 byte (0 first, 1 upgrade), tenant text, epoch uvarint,
//	  n uvarint, n outcomes, each: flags 1 byte, threshold uvarint, policy text, reason text
//	  m uvarint, m trace ids of 16, m outcome indexes (1 byte each, or 2 if n > 256), m starts u32 in s
//	3 limits:    decisions uvarint, retention uvarint in ns
//
// Text is a uvarint length followed by bytes. The flags are 1 (keep), 2 (matched) and 4 (upgraded),
// followed by three bits of completeness. Fixed-width integers are big-endian and times are Unix
// nanoseconds. A snapshot is a sequence of blocks, each holding complete records:
//
//	each block: length u32, CRC-32C u32 of all contents so far, contents
//	first:      magic "TRIFDECS", version 1 byte = 3, decisions uvarint, retention uvarint, timestamp,
//	            horizon varint
//	then:       0 end | 1 timestamp | 2 cause: outcome, tenant text, epoch uvarint, term uvarint |
//	            3 + n uvarint: trace 16
//
// The last record type is a decision with the n-th cause and the preceding timestamp. A timestamp is
// two varints: leader time and logical time. Decisions are written oldest first and causes at their
// first use, so equal states produce identical snapshots.
package decide
