// Package receipt detects Byzantine faults by comparing signed receipts.
//
// Each ingestion instance signs the digest of every batch it receives and shares the receipt with
// its peers. Receipts for the same batch with different digests are a contradiction:
//
//   - An instance that signed two digests is a suspect.
//   - If a majority of at least three known instances agrees, the dissenters are suspects.
//   - Otherwise the result is a tie without suspects.
//
// The majority is taken over all known instances, not only those that responded. An honest instance
// is therefore never a suspect while fewer than half are faulty, even if receipts are lost, delayed
// or replayed.
//
// A batch is identified by stream, sequence number and signal, and a retry must have identical
// bytes. Store.Sign returns ErrChanged instead of signing a second digest. A client that sends
// different bytes to different instances is indistinguishable from a faulty instance.
//
// A Store retains each instance's latest batches by signing time, independent of arrival order.
// Replays evict nothing, and an instance that invents batches evicts only its own. Clocks of
// different instances are never compared. Signing times increase within a process, but an instance
// whose clock steps back across a restart may be ignored until it catches up.
//
// Sign has no record of evicted batches, or of those before a restart unless a peer returns the
// receipt. A client that resends modified contents that late can make an honest instance contradict
// itself.
//
// The Ed25519 signature covers these fields, with big-endian integers:
//
//	"triflow receipt v1" (domain separator)
//	4-byte length, instance
//	4-byte length, stream
//	8-byte sequence number
//	8-byte signal
//	4-byte length, digest
//	8-byte time in Unix nanoseconds
//
// The package takes the time as an argument and is safe for concurrent use.
package receipt
