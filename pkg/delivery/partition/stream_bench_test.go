package partition_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	"github.com/triflow/triflow/pkg/rpc/discovery"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

type noopConsumer struct{}

func (noopConsumer) Push(_ context.Context, b handoff.Batch) error {
	b.Done()
	return nil
}

// BenchmarkDistribute sends 512-span requests to no-op consumers. It includes the servers' CPU
// time.
func BenchmarkDistribute(b *testing.B) {
	payload := partition.TypicalRequest(b)
	for n := 1; n <= 3; n++ {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var addresses []string
			var served sync.WaitGroup
			for range n {
				service, err := handoff.NewServer(noopConsumer{}, traces, noop.Meter{})
				require.NoError(b, err)
				at, err := net.Listen("tcp", "127.0.0.1:0")
				require.NoError(b, err)

				server := grpc.NewServer()
				handoffv1.RegisterHandoffServiceServer(server, service)
				served.Go(func() { _ = server.Serve(at) })
				defer server.Stop()

				addresses = append(addresses, at.Addr().String())
			}

			members, err := discovery.Watch("static:///"+strings.Join(addresses, ","), discovery.NewStaticBuilder())
			require.NoError(b, err)
			defer members.Close()

			r := partition.New(partition.Config{Name: "a", Signal: traces, Members: members, Store: new(memoryStore), Dial: func(address string) (grpc.ClientConnInterface, func() error, error) {
				conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
				return conn, conn.Close, err
			}})
			ctx, cancel := context.WithCancel(b.Context())
			var running sync.WaitGroup
			running.Go(func() { _ = r.Run(ctx) })
			defer running.Wait()
			defer cancel()

			before := processTime(b)
			b.ReportAllocs()
			b.ResetTimer()
			var open sync.WaitGroup
			open.Add(b.N)

			for i := range b.N {
				require.NoError(b, r.Push(ctx, handoff.Batch{
					Sender: "log", Position: uint64(i + 1), Items: 512, Signal: traces, Payload: payload, Done: open.Done,
					Reload: func(context.Context) ([]byte, error) { return payload, nil },
				}))
			}
			open.Wait()
			b.ReportMetric(float64(processTime(b)-before)/float64(b.N*512), "CPU-ns/span")
		})
	}
}

// processTime returns the CPU time of the process in nanoseconds.
func processTime(tb testing.TB) int64 {
	var u syscall.Rusage
	require.NoError(tb, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return u.Utime.Nano() + u.Stime.Nano()
}
