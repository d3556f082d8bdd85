//go:build linux

package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/pkg/security/certificate"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/harness/disk"
	"github.com/triflow/triflow/test/harness/netns"
	"github.com/triflow/triflow/test/harness/program"
)

// voter is a restartable `triflow sampling` process and a client for it.
type voter struct {
	name   string
	host   netns.Namespace
	disk   *disk.Disk // nil without disk fault injection
	binary string
	args   []string
	conn   *grpc.ClientConn
	samplingv1.SamplingServiceClient
	samplingv1.DocumentServiceClient
	samplingv1.LeaseServiceClient
	*program.Program
	processes []*program.Program // every process started, including the current one
}

// connect dials from the voter's own namespace, so that the client can reach an isolated voter.
func (v *voter) connect(rpc string, peerTLS *certificate.PeerTLS) (err error) {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := v.host.Dial(ctx, address)
		if err != nil {
			return nil, err
		}

		return peerTLS.Handshake(ctx, conn)
	}

	quick := backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: 200 * time.Millisecond}
	v.conn, err = grpc.NewClient("passthrough:///"+rpc, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: quick, MinConnectTimeout: time.Second}),
		grpc.WithContextDialer(dial),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)), grpc.WithDisableRetry())
	v.SamplingServiceClient = samplingv1.NewSamplingServiceClient(v.conn)
	v.DocumentServiceClient, v.LeaseServiceClient = samplingv1.NewDocumentServiceClient(v.conn), samplingv1.NewLeaseServiceClient(v.conn)
	return err
}

func (v *voter) start() error {
	return v.host.Do(func() (err error) {
		if v.Program, err = program.Start(v.binary, nil, v.args...); err == nil {
			v.processes = append(v.processes, v.Program)
		}
		return err
	})
}

// stop waits for the first output, which shows that signals are handled, then shuts down
// gracefully.
func (v *voter) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if _, err := v.Match(ctx, anyOutput); err != nil {
		return err
	}
	return v.Stop()
}

var anyOutput = regexp.MustCompile(`.`)

// restartIfExited restarts the process if a disk fault ended it, as a supervisor would.
func (v *voter) restartIfExited() error {
	select {
	case <-v.Exited():
		return v.start()
	default:
		return nil
	}
}

// stopTimeout bounds the waits in stop and halt.
const stopTimeout = 10 * time.Second

// halt sends SIGSTOP and waits until all threads have stopped.
func (v *voter) halt() error {
	if err := syscall.Kill(v.PID(), syscall.SIGSTOP); err != nil {
		return fmt.Errorf("halt %s: %w", v.name, err)
	}

	for end := time.Now().Add(stopTimeout); ; {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", v.PID()))
		if err != nil {
			return err
		}

		running := 0
		for _, thread := range threads {
			stat, err := os.ReadFile(thread)
			if _, state, ok := bytes.Cut(stat, []byte(") ")); err == nil && (!ok || state[0] != 'T') {
				running++
			}
		}

		switch {
		case running == 0 && len(threads) > 0:
			return nil
		case time.Now().After(end):
			return fmt.Errorf("halt %s: %d of %d threads still run", v.name, running, len(threads))
		}
	}
}

// resume continues a halted process.
func (v *voter) resume() error { return syscall.Kill(v.PID(), syscall.SIGCONT) }

// close kills the process and releases its disk.
func (v *voter) close() error {
	err := v.conn.Close()
	if v.Program != nil {
		err = errors.Join(err, v.Kill())
	}
	if v.disk != nil {
		err = errors.Join(err, v.disk.Close())
	}
	return err
}
