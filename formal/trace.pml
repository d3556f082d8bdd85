/*
 * Trace lifecycle from the ingestion WAL to storage. Each stage is a separate process, so events
 * interleave, fail and are retried; only the state machine orders them. A crash can occur at any
 * time. README.md maps the model to the code.
 */

#define BATCHES   2 /* span batches of the trace in the WAL */
#define FRAGMENTS 2 /* live fragments; spans that arrive after one closes start another */
#define CRASHES   2
#define FAILURES  2 /* total sampling and storage failures */

/* States, named after the events that enter them. */
#define CREATE    0
#define SAMPLE    1
#define PROPAGATE 2
#define EXPORT    3
#define TERMINATE 4

/* allowed is the guard of the transition function. */
#ifdef ANY_ORDER
#define allowed(f, event) (state[f] < event)
#else
#define allowed(f, event) (state[f] == event - 1)
#endif

/* Durable state: the decision, how often each batch was counted, and the acknowledged batches. */
byte decision;
byte counted[BATCHES];
bool acked[BATCHES];

/* Volatile state. */
byte state[FRAGMENTS];
bool closed[FRAGMENTS];
byte known[FRAGMENTS]; /* the decision known to each fragment */
bool held[4]; /* whether a fragment contains a batch */
#define in(f, b) held[2 * (f) + b]
#define filled(f) (in(f, 0) || in(f, 1))

byte crashes, failures;

inline reset(f) {
	state[f] = CREATE; closed[f] = false; known[f] = 0; in(f, 0) = false; in(f, 1) = false
}

/* push adds a batch to the open fragment, unless a marker shows that it was already counted. */
inline push(b) {
	if
#ifndef WITHOUT_MARKERS
	:: counted[b] > 0 -> acked[b] = true
	:: counted[b] == 0 && !closed[0] -> in(0, b) = true
	:: counted[b] == 0 && closed[0] && !closed[1] -> in(1, b) = true
#else
	:: !closed[0] -> in(0, b) = true
	:: closed[0] && !closed[1] -> in(1, b) = true
#endif
	fi;
#ifdef ACKNOWLEDGE_EARLY
	acked[b] = true
#endif
}

/* The dispatcher redelivers each batch until it is acknowledged. */
active proctype dispatcher() {
end:	do
	:: atomic { !acked[0] && !in(0, 0) && !in(1, 0) && !(closed[0] && closed[1]) -> push(0) }
	:: atomic { !acked[1] && !in(0, 1) && !in(1, 1) && !(closed[0] && closed[1]) -> push(1) }
	od
}

active proctype clock() {
end:	do
	:: atomic { filled(0) && !closed[0] -> closed[0] = true }
	:: atomic { filled(1) && !closed[1] -> closed[1] = true }
	od
}

/* fails injects a bounded number of failures. */
#define fails(f) atomic { failures < FAILURES -> failures++; giveup(f) }
#ifdef NO_RETRY
#define giveup(f) state[f] = TERMINATE
#else
#define giveup(f) skip
#endif

inline decide(f) {
	if
	:: fails(f)
	:: atomic {
		if
		:: decision == 0 -> decision = 1 /* drop */
		:: decision == 0 -> decision = 2 /* keep */
		:: decision != 0
		fi;
		known[f] = decision;
		state[f] = SAMPLE
	   }
	fi
}

active proctype sampling() {
end:	do
	:: atomic { closed[0] && allowed(0, SAMPLE) -> decide(0) }
	:: atomic { closed[1] && allowed(1, SAMPLE) -> decide(1) }
	od
}

active proctype propagate() {
end:	do
	:: atomic { closed[0] && allowed(0, PROPAGATE) -> state[0] = PROPAGATE }
	:: atomic { closed[1] && allowed(1, PROPAGATE) -> state[1] = PROPAGATE }
	od
}

inline commit(f) {
	if
	:: fails(f)
	:: atomic {
		assert(known[f] != 0 && known[f] == decision);
		if :: in(f, 0) -> counted[0]++ :: else fi;
		if :: in(f, 1) -> counted[1]++ :: else fi;
		state[f] = EXPORT
	   }
	fi
}

active proctype store() {
end:	do
	:: atomic { closed[0] && allowed(0, EXPORT) -> commit(0) }
	:: atomic { closed[1] && allowed(1, EXPORT) -> commit(1) }
	od
}

inline release(f) {
	state[f] = TERMINATE;
	if :: in(f, 0) -> acked[0] = true :: else fi;
	if :: in(f, 1) -> acked[1] = true :: else fi;
	reset(f)
}

active proctype acknowledge() {
end:	do
	:: atomic { closed[0] && allowed(0, TERMINATE) -> release(0) }
	:: atomic { closed[1] && allowed(1, TERMINATE) -> release(1) }
	od
}

active proctype crash() {
end:	do
	:: atomic { crashes < CRASHES -> crashes++; reset(0); reset(1) }
	od
}

/* idle keeps executions infinite, so that Spin detects starvation as a cycle. */
active proctype idle() {
end:	do
	:: atomic { true -> true }
	od
}

/* No span is counted twice. */
ltl at_most_once { [] (counted[0] <= 1 && counted[1] <= 1) }

/* Every acknowledged batch has been counted. */
ltl no_loss { [] ((acked[0] -> counted[0] > 0) && (acked[1] -> counted[1] > 0)) }

/* Eventually all batches are acknowledged and no live fragment remains. */
ltl termination { <> [] (acked[0] && acked[1] && !filled(0) && !filled(1)) }
