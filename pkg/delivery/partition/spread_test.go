package partition_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/partition"
)

func TestAProcessThatIsAloneGetsTheLogWholeAndUnderItsName(t *testing.T) {
	e := newEstate(t, 1, 1, 300)
	e.handOn()
	e.await(300)
	require.Equal(t, []string{"log"}, e.processes[0].senders())
	require.Equal(t, partition.Shares, e.receiver.Known()[0].Shares)
}

func TestEachTraceIsAtOneProcessAndEachSpanCountsOnceOverRestartsOfTheSender(t *testing.T) {
	const records = 2000
	e := newEstate(t, 3, 3, records)
	for position := uint64(100); position < records; position += 300 {
		end := e.handOn()
		e.await(position)
		end()
	}
	e.handOn()
	e.await(records)
	at := make(map[uint64]int)
	for i, p := range e.processes {
		require.Greater(t, len(p.stored), records/2, "a third of 3 spans a record")
		require.NotContains(t, p.senders(), "log")
		for s, n := range p.stored {
			require.Equal(t, 1, n)
			if before, seen := at[s.trace]; seen {
				require.Equal(t, before, i, "trace %d", s.trace)
			}
			at[s.trace] = i
		}
	}
	_, times := e.stored()
	require.Len(t, times, 3*records)
}

func TestTheLogIsDividedWhenASecondProcessComesAndNothingCountsTwice(t *testing.T) {
	const records = 2000
	e := newEstate(t, 2, 1, records)
	e.handOn()
	e.await(300)
	e.know(e.processes...)
	e.await(records)
	require.Contains(t, e.processes[0].senders(), "log")
	require.NotEmpty(t, e.processes[1].senders())
	_, times := e.stored()
	require.Len(t, times, 3*records)
	for s, n := range times {
		require.Equal(t, 1, n, "%v", s)
	}
}

func TestTheSharesOfAProcessThatIsAwayGoToTheOthersAndComeBack(t *testing.T) {
	const records = 3000
	e := newEstate(t, 3, 3, records)
	e.handOn()
	e.await(100)
	shares := func() (all []int) {
		for _, m := range e.receiver.Known() {
			all = append(all, m.Shares)
		}
		return all
	}
	require.Equal(t, []int{4, 4, 4}, shares())
	e.processes[1].stop()
	e.await(2000)
	require.Zero(t, shares()[1])
	require.False(t, e.receiver.Known()[1].Healthy)
	require.NotEmpty(t, e.receiver.Known()[1].LastError)
	e.processes[1].start(t)
	require.Eventually(t, func() bool { return slices.Equal(shares(), []int{4, 4, 4}) }, time.Minute, time.Millisecond)
	e.await(records)
	places, _ := e.stored()
	require.Len(t, places, 3*records)
}

// TestNothingIsLostWhateverComesAndGoes kills processes and the sender, starts them again, and changes who is known, in every order
// that chance gives. At least one that is known is always up.
func TestNothingIsLostWhateverComesAndGoes(t *testing.T) {
	for seed := range uint64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			const records = 1500
			rng := rand.New(rand.NewPCG(seed, 7))
			e := newEstate(t, 3, 1+int(seed%3), records)
			known := slices.Clone(e.processes[:1+seed%3])
			end := e.handOn()
			for e.log.Released() < records-100 {
				p := e.processes[rng.IntN(3)]
				switch rng.IntN(5) {
				case 0, 1:
					if p.up() {
						p.stop()
					} else {
						p.start(t)
					}
				case 2, 3:
					if at := slices.Index(known, p); at < 0 {
						known = append(known, p)
					} else if len(known) > 1 {
						known = slices.Delete(known, at, at+1)
					}
					e.know(known...)
				default:
					end()
					end = e.handOn()
				}
				if !slices.ContainsFunc(known, (*process).up) {
					known[0].start(t)
				}
				e.await(min(records, e.log.Released()+uint64(rng.IntN(100))))
			}
			for _, p := range e.processes {
				if !p.up() {
					p.start(t)
				}
			}
			e.await(records)
			places, _ := e.stored()
			require.Len(t, places, 3*records)
		})
	}
}
