// Package raftlog implements checksummed, file-based Raft log and stable stores. Writes are durable
// on return. A Store is safe for concurrent use and locks its directory.
//
// # Guarantees
//
//   - StoreLogs performs one write and one fdatasync into preallocated space.
//   - Open truncates a torn tail, which was never acknowledged, and repairs a single flipped bit in
//     a record. Other corruption returns ErrCorrupt with the file and offset, because a voter with
//     missing entries could form a quorum that loses acknowledged data.
//   - After a failed write or sync, all writes fail: a retried sync could falsely report success.
//   - Entries are contiguous; appending after a gap discards the earlier entries. Store is
//     deliberately not a raft.MonotonicLogStore, which Raft clears on every snapshot install:
//     a delayed snapshot must not discard entries acknowledged since.
//
// # Files
//
//	NNNNNNNNNNNNNNNN.log    segment, with an increasing hexadecimal number
//	spare                   preallocated or recycled segment
//	spare.new               spare being created
//	state                   two copies of the stable store (term, vote)
//	lock                    process lock
//
// Integers are little-endian and checksums are CRC-32C unless noted. A segment consists of a header
// followed by 8-byte aligned records:
//
//	 0        8          12     16        24     32             40
//	┌────────┬──────────┬──────┬─────────┬──────┬──────────────┐
//	│ magic  │ version  │ sum  │ number  │ salt │ previous end │
//	└────────┴──────────┴──────┴─────────┴──────┴──────────────┘
//
//	 0       4        8      12            16      24      28           32
//	┌───────┬────────┬──────┬─────────────┬───────┬───────┬────────────┬─────────┬───────────┐
//	│ sum   │ length │ kind │ payload sum │ index │ count │ second sum │ payload │ 0…7 zeros │
//	└───────┴────────┴──────┴─────────────┴───────┴───────┴────────────┴─────────┴───────────┘
//
// "Previous end" is the end offset of the preceding segment and reveals records missing from it.
// A record's first checksum covers its header and the segment's random salt, which invalidates stale
// records in a recycled file. The payload checksum, which includes the padding, locates a flipped
// bit; the second checksum (CRC-32 IEEE) verifies the repair. The record kinds are:
//
//	1 entries         count entries starting at index
//	2 truncate tail   delete entries from index onwards
//	3 truncate head   delete entries before index
//
// Each entry in a payload is encoded as:
//
//	 0      8       16     17       21           25
//	┌──────┬───────┬──────┬────────┬────────────┬──────┬────────────┐
//	│ term │ nanos │ type │ length │ extensions │ data │ extensions │
//	└──────┴───────┴──────┴────────┴────────────┴──────┴────────────┘
//
// The state file has two 4096-byte slots, written and synced in turn so that corruption of one cannot
// restore an older vote. A slot holds the magic, version and checksum, a sequence number (8 bytes), a
// count (4 bytes) and, for each pair, the key and value lengths (2 bytes each), key and value.
//
// # Limitation
//
// A record is written only after its predecessor is synced, so an unreadable record followed by a
// valid one must have been acknowledged. Multi-bit corruption of the last record cannot be
// distinguished from a torn write. Distinguishing them needs a second write per append; see
// Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", 2018.
package raftlog
