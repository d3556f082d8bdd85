// Package raftlog keeps the log of a Raft voter, and what it must not forget, in files. What a method has stored is on
// disk when it returns. A Store is safe for concurrent use; one process owns its folder.
//
// # Promise
//
//   - A call of StoreLogs costs one write and one fdatasync, into space that was written before.
//   - The end of the log that a crash has torn was never acknowledged, and is cut off. Any other damage is an error that
//     names file and place, ErrDamaged: a voter that went on with a hole could take part in a majority that lacks what was
//     acknowledged. A single flipped bit in a record is set right.
//   - After a failed write or sync the store does nothing any more but give that error: what the file holds is unknown
//     then, and a second sync would say yes to what is lost.
//   - Entries follow each other without a gap: those before one are given up, since they are in a snapshot then. It is not
//     a raft.MonotonicLogStore all the same, because Raft would empty it at each snapshot that a leader sends, and one that
//     comes late must not cost what was acknowledged since.
//
// # Files
//
//	NNNNNNNNNNNNNNNN.log    a segment; the numbers, in hex, only rise
//	spare                   a segment that is not needed any more, or not yet: writing it again is cheaper than a new one
//	spare.new               a spare in the making
//	state                   term, vote and what else Raft sets by key, twice
//	lock                    held by the process that has the store
//
// All numbers are little endian, all sums CRC-32C. A segment is a header and records, each at a multiple of 8:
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
// Previous end is where the records of the segment before ended, so that none can go missing there. The first sum of a
// record covers the salt, which is random for each life of a segment, and the rest of the header, so that nothing
// from a former life passes for a record. The payload sum covers the zeros too, and so does the second one, by the
// polynomial of IEEE: the one tells which bit was flipped, the other that it was this one. Kinds are
//
//	1 entries   count entries from index on; when there is a gap before them, what was before it is gone
//	2 end       the log ends before index
//	3 begin     the log begins with index
//
// and an entry in a payload is
//
//	 0      8       16     17       21           25
//	┌──────┬───────┬──────┬────────┬────────────┬──────┬────────────┐
//	│ term │ nanos │ type │ length │ extensions │ data │ extensions │
//	└──────┴───────┴──────┴────────┴────────────┴──────┴────────────┘
//
// The state has two slots of 4096 bytes, written and synced one after the other, so that no damage of one brings back an
// earlier vote. A slot is magic, version and sum as above, a sequence number of 8 bytes, a count of 4, and for each value
// the lengths of key and value, 2 bytes each, key and value.
//
// A record is written when the one before is synced. So one that cannot be read was acknowledged if there is another
// behind it; else it is a torn end. That a disk loses several bits of the very last record and nothing else is the one
// damage which looks like a crash; Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", 2018, pay a
// second write for each to tell these two apart.
package raftlog
