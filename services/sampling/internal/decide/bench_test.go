package decide_test

import (
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/sampling/internal/decide"
)

// BenchmarkApply measures the cost per decision with a full table, where each insert evicts.
func BenchmarkApply(b *testing.B) {
	const perCommand, retained = 8192, 10_000_000
	random := rand.New(rand.NewPCG(1, 2))
	p := &decide.Proposals{Epoch: 1}

	for _, reason := range []string{"no policy kept it", "slow", "failed"} {
		p.Outcomes = append(p.Outcomes, decide.Outcome{Matched: true, Policy: "a policy", Reason: reason})
	}

	p.Traces, p.OutcomeIndexes, p.Starts = make([]byte, perCommand*decide.TraceBytes), make([]uint32, perCommand), make([]uint32, perCommand)
	at := time.Unix(1_000_000, 0)
	next := func() []byte {
		for i := range perCommand {
			binary.BigEndian.PutUint64(p.Traces[i*decide.TraceBytes:], random.Uint64())
			binary.BigEndian.PutUint64(p.Traces[i*decide.TraceBytes+8:], random.Uint64())
			p.OutcomeIndexes[i], p.Starts[i] = uint32(i%3), uint32(at.Unix())
		}

		at = at.Add(20 * time.Millisecond)
		return decide.EncodeProposals(at, p)
	}
	s := decide.New(random.Uint64())
	_, err := s.Apply(1, decide.EncodeLimits(decide.Limits{Decisions: retained, Retention: time.Hour}))
	require.NoError(b, err)

	before := heap()
	worst := time.Duration(0)

	for s.Len() < retained {
		command := next()
		start := time.Now()
		_, err := s.Apply(1, command)
		worst = max(worst, time.Since(start))
		require.NoError(b, err)
	}

	size := float64(heap()-before) / retained
	b.ReportAllocs()
	b.ResetTimer()
	var cpu time.Duration
	for n := 0; n < b.N; n += perCommand {
		b.StopTimer()

		command := next()
		begin := cpuTime(b)
		b.StartTimer()
		if _, err := s.Apply(1, command); err != nil {
			b.Fatal(err)
		}

		cpu += cpuTime(b) - begin
	}
	b.ReportMetric(float64(cpu.Nanoseconds())/float64(b.N), "CPU-ns/op")
	b.ReportMetric(size, "B/decision")
	b.ReportMetric(float64(worst.Microseconds())/1000, "worst-ms/entry")
}

// cpuTime returns the process's CPU time, which is less sensitive to load than wall time.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
