package consensus

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// faultKind is a type of process, disk or network fault.
type faultKind int

const (
	kill             faultKind = iota // SIGKILL
	restart                           // graceful shutdown
	pause                             // SIGSTOP
	powerLoss                         // SIGKILL and loss of unsynced data
	diskError                         // writes and syncs fail
	diskFull                          // SIGKILL and restart on a full disk
	diskStall                         // writes and syncs block
	isolate                           // drop all traffic to and from the voter
	dropOutbound                      // drop traffic from the voter
	dropInbound                       // drop traffic to the voter
	partialPartition                  // drop traffic between the voter and one peer
	slowLink                          // delay Raft traffic
	numKinds
)

func (k faultKind) String() string {
	return [numKinds]string{
		"kill", "restart", "pause", "power loss", "disk error", "disk full", "disk stall",
		"isolate", "drop outbound", "drop inbound", "partial partition", "slow link",
	}[k]
}

// onLinks reports whether k is a network fault.
func (k faultKind) onLinks() bool { return k >= isolate }

// onDisk reports whether k needs a dedicated disk.
func (k faultKind) onDisk() bool { return k >= powerLoss && k <= diskStall }

// target selects the voters affected by a fault. It is resolved when the fault starts.
type target int

const (
	leader target = iota
	follower
	everyone
	numTargets
)

func (t target) String() string { return [numTargets]string{"leader", "follower", "everyone"}[t] }

// fault is one event of a run.
type fault struct {
	kind     faultKind
	target   target
	delay    time.Duration // after the end of the previous fault
	duration time.Duration
}

func (f fault) String() string { return fmt.Sprintf("%v %v for %v", f.kind, f.target, f.duration) }

// schedule holds two sequences of faults that run concurrently.
type schedule struct{ voters, links []fault }

const (
	voterFaults    = int(isolate) * int(numTargets)
	linkFaults     = int(numKinds-isolate) * int(numTargets)
	sequenceLength = 2
)

// newSchedule derives a schedule from seed. The first fault of each sequence cycles through all
// combinations of kind and target; later faults and all timings are random.
func newSchedule(seed uint64) schedule {
	random := rand.New(rand.NewPCG(seed, 0))
	sequence := func(base faultKind, size int) []fault {
		faults := make([]fault, sequenceLength)
		for i := range faults {
			n := int(seed % uint64(size))
			if i > 0 {
				n = random.IntN(size)
			}

			faults[i] = fault{
				kind: base + faultKind(n/int(numTargets)), target: target(n % int(numTargets)),
				delay: between(random, 50, 300), duration: between(random, 200, 1200),
			}
		}
		return faults
	}
	return schedule{voters: sequence(kill, voterFaults), links: sequence(isolate, linkFaults)}
}

func between(random *rand.Rand, from, to int) time.Duration {
	return time.Duration(from+random.IntN(to-from)) * time.Millisecond
}
