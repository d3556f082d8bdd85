/*
 * Sampling decision protocol: nodes that hold parts of a trace propose verdicts, a replicated
 * log orders them, and the first proposal wins. README.md maps the model to the code.
 *
 * Raft is assumed to be correct: committed entries are durable and totally ordered.
 * Uncommitted entries may be lost in a leader change.
 */

#define NODES   2
#define CHANGES 2 /* leader changes and lost responses */
#define OUTAGES 1 /* periods without a quorum */

#define NONE      0
#define DROP      1
#define KEEP      2
#define EXPIRED 3
#define RETRY     4 /* the entry or its response was lost */

byte decided = NONE; /* committed state */
#ifdef READ_STALE
byte lagging = NONE; /* state of a lagging replica */
#endif
bool upgraded;
byte decisions; /* number of first decisions */

/* Uncommitted entries: proposer, verdict and upgrade flag. */
chan uncommitted = [NODES] of { byte, byte, bool };
chan response[NODES] = [1] of { byte };

bool quorum = true;
byte changes, outages;

/* The verdict that each node reports, and whether it is provisional. */
byte reported[NODES] = NONE;
bool provisional[NODES], finished[NODES];
byte upgrades[NODES]; /* changes from a final drop to keep */

/* apply is the replicated state machine. */
inline apply(verdict, upgrade) {
	if
#ifdef LAST_WINS
	:: decided != EXPIRED -> decided = verdict
#endif
#ifdef DECIDE_EXPIRED
	:: decided == EXPIRED -> decided = verdict; decisions++
#endif
	:: decided == NONE -> decided = verdict; decisions++
	:: decided == DROP && upgrade && !upgraded -> decided = verdict; upgraded = true
	:: else
	fi
}

active proctype voters() {
	byte proposer, verdict;
	bool upgrade;
end:	do
	:: atomic { quorum && nempty(uncommitted) -> /* commit */
		uncommitted?proposer,verdict,upgrade;
		apply(verdict, upgrade);
#ifndef ACKNOWLEDGE_EARLY
		if
		:: response[proposer]!decided
		:: changes < CHANGES -> changes++; response[proposer]!RETRY /* committed, but the response is lost */
		fi
#endif
	   }
	:: atomic { changes < CHANGES && nempty(uncommitted) -> /* a leader change discards the entry */
		changes++;
		uncommitted?proposer,verdict,upgrade;
#ifndef ACKNOWLEDGE_EARLY
		response[proposer]!RETRY
#endif
	   }
	:: atomic { quorum && outages < OUTAGES -> outages++; quorum = false }
	:: atomic { !quorum -> quorum = true }
#ifdef READ_STALE
	:: atomic { lagging != decided -> lagging = decided }
#endif
	:: atomic { decided == DROP || decided == KEEP -> decided = EXPIRED } /* retention expires */
	od
}

/* report updates the verdict of node i and asserts that the change is allowed. */
inline report(i, verdict, final) {
	d_step {
		if
		:: reported[i] == NONE || provisional[i] /* no final verdict yet */
		:: else ->
			assert(final);
			if
			:: verdict != reported[i] -> assert(reported[i] == DROP && verdict == KEEP); upgrades[i]++; assert(upgrades[i] == 1)
			:: else
			fi
		fi;
		assert(!provisional[i] || reported[i] != KEEP || verdict == KEEP); /* keep wins */
		reported[i] = verdict;
		provisional[i] = !final
	}
}

/* propose retries until it receives a response, which it stores in got. */
inline propose(i, verdict, upgrade) {
	got = RETRY;
	do
	:: got != RETRY -> break
	:: got == RETRY ->
		atomic {
			uncommitted!i,verdict,upgrade;
#ifdef ACKNOWLEDGE_EARLY
			got = (decided == NONE -> verdict : decided)
#endif
		}
#ifndef ACKNOWLEDGE_EARLY
		do
		:: atomic { response[i]?got -> break }
		:: atomic { !quorum && reported[i] == NONE -> /* the trace's maximum wait has passed */
			if
			:: report(i, KEEP, false)
			:: report(i, DROP, false)
			fi
		   }
		od;
#ifdef NO_RETRY
		if
		:: got == RETRY -> false /* block forever */
		:: else
		fi
#endif
#endif
	od
}

/* adopt makes the response the node's final verdict, unless the decision has expired. */
inline adopt(i) {
	if
	:: got == DROP || got == KEEP -> report(i, got, true)
	:: else
	fi
}

proctype node(byte i) {
	byte got, proposed;
	if
	:: proposed = KEEP
	:: proposed = DROP
	fi;
	propose(i, proposed, false);
#ifndef DROP_WINS
	if
	:: got == DROP && provisional[i] && reported[i] == KEEP -> propose(i, KEEP, true) /* reconcile a provisional keep */
	:: else
	fi;
#endif
	adopt(i);
	finished[i] = true;
	if
	:: reported[i] == DROP && !provisional[i] -> /* a late span has an error */
		propose(i, KEEP, true);
		adopt(i)
	:: true
	fi;
	/* Late spans use a linearizable lookup. */
	atomic {
		got = decided;
#ifdef READ_STALE
		got = lagging;
#endif
		adopt(i)
	}
}

init {
	atomic { run node(0); run node(1) }
}

/* idle keeps executions infinite, so that Spin detects starvation as a cycle. */
active proctype idle() {
end:	do
	:: atomic { true -> true }
	od
}

#define final(i) (reported[i] != NONE && !provisional[i])

/* Final verdicts differ only while a node has not yet seen an upgrade. */
ltl agreement { [] (final(0) && final(1) && reported[0] != reported[1] -> upgraded) }

/* An acknowledged decision is never lost or made again, even after it expires. */
ltl durability { [] ((final(0) || final(1) -> decided != NONE) && decisions <= 1) }

/* A keep never becomes a drop. */
ltl keep_is_final { [] (decided == KEEP -> [] (decided != DROP)) }

/* Every node eventually receives a response. */
ltl progress { <> (finished[0] && finished[1]) }
