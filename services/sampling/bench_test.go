package sampling

import (
	"encoding/binary"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// BenchmarkDecideThreeVoters measures synchronous gRPC calls to the leader of three voters that
// share a disk. CPU time includes all voters and callers.
func BenchmarkDecideThreeVoters(b *testing.B) {
	for _, traces := range []int{1, 512} {
		b.Run(strconv.Itoa(traces)+" traces", func(b *testing.B) {
			c := newCluster(b)
			benchmarkDecide(b, c.voters[c.leader(b)].client, traces, 64)
		})
	}
}

func benchmarkDecide(b *testing.B, client samplingv1.SamplingServiceClient, traces, callers int) {
	b.Helper()
	elapsed := make([]time.Duration, b.N)
	var next atomic.Int64
	var group sync.WaitGroup
	b.ResetTimer()
	before := cpuTime(b)
	for range callers {
		in := &samplingv1.DecideRequest{Proposals: proposals(0, traces, keep)}
		group.Go(func() {
			for i := int(next.Add(1)) - 1; i < b.N; i = int(next.Add(1)) - 1 {
				for at := range traces { // use new trace IDs for every call
					binary.BigEndian.PutUint64(in.Proposals.TraceIds[at*16:], uint64(i+1))
				}

				begin := time.Now()
				if _, err := client.Decide(b.Context(), in); err != nil {
					b.Error(err)
					return
				}

				elapsed[i] = time.Since(begin)
			}
		})
	}
	group.Wait()
	b.StopTimer()
	cpu := cpuTime(b) - before
	slices.Sort(elapsed)
	b.ReportMetric(float64(b.N*traces)/b.Elapsed().Seconds(), "decisions/s")
	b.ReportMetric(float64(cpu.Nanoseconds())/1000/float64(b.N*traces), "CPU-µs/decision")
	b.ReportMetric(float64(elapsed[b.N/2].Microseconds())/1000, "p50-ms")
	b.ReportMetric(float64(elapsed[b.N*99/100].Microseconds())/1000, "p99-ms")
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
