// Package ring implements a bounded, non-blocking, multi-producer multi-consumer queue.
//
// The algorithm is D. Vyukov's "Bounded MPMC queue" (1024cores.net). Positions increase from 0, and
// position p uses slot p mod capacity. Each slot has a sequence number that encodes its state:
//
//	p             free for the producer that claims p
//	p + 1         published for the consumer that claims p
//	p + capacity  free for the next lap
//
// A producer claims p by advancing tail, writes the value and then stores p + 1. A consumer claims
// p by advancing head, reads and clears the value and then stores p + capacity. Go's atomics are
// sequentially consistent, so this order makes the plain accesses to the value race-free.
//
// # Guarantees
//
//   - Each accepted value is taken exactly once, intact.
//   - Values are taken in position order, which preserves the order of each producer.
//   - Offer, Take and TakeBatch do not block, lock or allocate. They retry only when another
//     goroutine has made progress.
//   - After Close, no value is accepted and Accepted is final.
//
// A producer suspended between claiming and publishing hides later values until it resumes, so Take
// may fail while Len is nonzero. Likewise, Offer may fail while a consumer holds the last free
// slot.
//
// The tests model-check all interleavings for small numbers of producers, consumers and slots.
package ring
