// Package sampling gives one binding decision per trace, agreed in Raft logs by one, three or five voters.
//
//	facts ──► judge (pkg/sampling/policy) ───────┐
//	proposals, judged by the asker ─────┴─► ask ──► committers ──► Raft log (services/sampling/internal/raftlog)
//	documents and leases ──────────────────────────────────────────────▲ │ committed
//	answer, watchers ◄── machine: decisions (internal/decide),          ◄┘ applied, the same on every voter
//	                     documents and leases (internal/document)
//
// Promises:
//   - A decision is acknowledged only after a majority of the voters has it on disk and this one has applied it. From
//     then on every voter gives the same one, also after crashes of a minority.
//   - The first decision of a trace wins, whoever asks and whatever is known of the trace later, while it is remembered.
//     Only a drop may become a keep, once, if it is proposed as an upgrade; that is marked, and counted as a conflict.
//   - Decisions are remembered for Config.Retention, and at most Config.MaxDecisions of them. A trace that started before
//     that is answered as forgotten and not decided again; internal/decide has the rule, and what backfill and wrong
//     clocks make of it. What becomes of such spans is for the asker to say.
//   - Documents change by compare-and-set. Three of them are what is judged by: "policies", "trial" and "thresholds"; each
//     change of one of these begins an epoch. Before anybody has set policies, everything is kept.
//   - A lease has one holder, and ends by the time that the log says.
//
// Any voter may be asked. That a trace is kept it says as it knows it, since that cannot change (a voter that lags may so
// tell of one that the others have just forgotten). That a trace is dropped or undecided it says when it has applied all that was
// acknowledged before: it asks the leader how far that is, and the leader asks a majority whether it still leads. Only
// the leader decides. A voter passes such calls on to it, once: a call that was passed on already is answered UNAVAILABLE
// by who is not the leader either. Documents, policies and the state of the cluster are told as the asked voter sees them:
// behind the leader by the entries that are on their way to it, or by as long as it has been cut off.
//
// A new leader first applies all that its predecessors have committed, so that it judges by the latest policies and
// denies no decision; until then it is as if there were none.
//
// # Logs
//
// With Config.Logs the traces are shared among several logs, by the last bits of their ids, so that one leader is not the
// limit: each log has its leader, and the voters lead about as many each. The first log has the documents too. A leader of
// another log judges by them as it knows them: a change reaches it some 100 ms after it was acknowledged, at the latest.
//
// # Voters
//
// Of the voters that are configured each founds a log in turn, when all the others have said that they have none, and leads
// it. When a leader is gone, the others take turns in the same way. Who comes back gets logs again from who leads the most:
// half a minute after it failed, or later if it fails often, one by one, each when nothing waits for it.
//
// Once founded, the log itself knows its members and where they are. A new one gets the log first and the vote when it is
// level. It asks for that itself (Config.Join, or Config.Voters with its name), or it is named by UpdateVoters.
//
// A copy of a log has a life, a random number in its folder. Connections name the life that they are for. So a voter that
// has lost its folder, or whose log is damaged, is not asked for its vote, which it might give twice: the others take it
// away, and it comes back as a new member. That takes a majority without it.
//
// A voter whose disk hangs for two seconds or gives an error cuts itself off from the others, which elect a new leader
// then; it says why (Ready, GetCluster) and tries again every five seconds.
//
// The algorithm is Raft: Ongaro, Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014; members and reads
// as in Ongaro's thesis, chapters 4 and 6.4.
package sampling
