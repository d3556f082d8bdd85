// Package raftgroup runs one replica of a Raft group on top of hashicorp/raft.
//
// A new leader applies all entries of earlier terms before it serves requests. Proposals are batched
// into log entries, and ReadBarrier makes reads linearizable on any replica.
//
// # Membership
//
// One configured voter bootstraps the group after all others confirm that they have no state. From
// then on membership is stored in the log. A new member joins as a non-voter and is promoted once it
// has caught up.
//
// Each replica directory has a random incarnation, and every connection names the incarnation it is
// intended for. A voter that lost its data therefore cannot vote twice in a term: it must rejoin as a
// new member, which requires a quorum of the others.
//
// A replica whose disk fails or stalls for two seconds disconnects so that another voter can lead.
//
// See Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014, and chapters
// 4 and 6.4 of Ongaro's thesis.
package raftgroup
