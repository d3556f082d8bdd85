// Package partition divides a log among the processes of a role, and leads the part of one that is away to the others.
//
//	                    ┌─ share 0 ── handoff.Client ── road ──► the process that has the share now
//	batch ── divider ──►├─ share 1 ── handoff.Client ── road ──► …
//	                    └─ …
//
// There is a fixed number of shares. A span is in the share of its trace, a record or point in that of its tenant and
// service. Each share is a sender of its own to the receivers, with the positions of the log, and goes as a whole to one
// process: that which consistent hashing gives it among those known, or, while that one is away, another. When a share
// moves, what is not acknowledged goes to the next process from the beginning.
//
// Invariant: what a share holds of a batch depends on nothing but the batch. So a receiver that has had a position of a share is
// right to pass it over, whoever was there when, and after whichever restart.
//
// To a process that is alone a log goes whole, under its own name, and nothing is copied. When there are more, the log is
// divided from then on, after all that went whole is done. Otherwise a restart could send as shares what came whole, and the
// receiver would pass over it, since it knows later positions of these shares.
package partition
