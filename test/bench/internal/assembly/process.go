package assembly

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/harness/program"
)

// process is a "triflow assembly" process that is fed batches directly. It uses real voters, and
// its span metrics are discarded.
type process struct {
	*program.Program
	*feed
	admin    string
	data     string
	traces   assemblyv1.AssemblyServiceClient
	store    assemblyv1.StoreServiceClient
	cleanups []func() error // run in reverse order
}

// startAssembly starts the binary with an empty store under dir. Each seed yields distinct trace
// IDs.
func startAssembly(ctx context.Context, binary, dir string, c *harness.Cluster, seed uint64, args ...string) (_ *process, err error) {
	a := &process{}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.close())
		}
	}()
	if a.data, err = os.MkdirTemp(dir, "triflow-bench-"); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}

	a.cleanups = append(a.cleanups, func() error { return os.RemoveAll(a.data) })
	anomaly, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for series: %w", err)
	}

	server := harness.NewDiscardServer()
	a.cleanups = append(a.cleanups, func() error { server.Stop(); return nil })
	go func() { _ = server.Serve(anomaly) }() // returns after Stop
	if a.admin, err = harness.FreeAddress(); err != nil {
		return nil, err
	}
	if a.Program, err = program.Start(binary, nil, append([]string{
		"assembly", "--data", a.data, "--listen", "127.0.0.1:0", "--admin", a.admin, "--profiles",
		"--peer", "sampling=static:///" + c.Voters[0].Address, "--peer", "anomaly=static:///" + anomaly.Addr().String(),
	}, args...)...); err != nil {
		return nil, err
	}

	a.cleanups = append(a.cleanups, a.Kill) // live traces need not be flushed
	return a, a.connect(ctx, seed)
}

// connect waits until the process is serving and opens the handoff stream.
func (a *process) connect(ctx context.Context, seed uint64) error {
	ready, cancel := context.WithTimeout(ctx, harness.ReadyTimeout)
	defer cancel()

	match, err := a.Match(ready, regexp.MustCompile(`msg=serving .*server\.address=(\S+)`))
	if err != nil {
		return err
	}

	conn, err := grpc.NewClient("passthrough:///"+match[0], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(harness.MaxMessageBytes)))
	if err != nil {
		return fmt.Errorf("connect to %s: %w", match[0], err)
	}

	a.cleanups = append(a.cleanups, conn.Close)
	a.traces, a.store = assemblyv1.NewAssemblyServiceClient(conn), assemblyv1.NewStoreServiceClient(conn)
	if a.feed, err = newFeed(ctx, conn, seed); err != nil {
		return err
	}

	a.cleanups = append(a.cleanups, a.stop)
	return nil
}

// close kills the process and removes its data.
func (a *process) close() (err error) {
	for i := len(a.cleanups) - 1; i >= 0; i-- {
		err = errors.Join(err, a.cleanups[i]())
	}
	return err
}

func (a *process) ledger(ctx context.Context) (*assemblyv1.GetLedgerResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, harness.ReadyTimeout)
	defer cancel()

	l, err := a.traces.GetLedger(ctx, &assemblyv1.GetLedgerRequest{})
	if err != nil {
		return nil, fmt.Errorf("assembly ledger: %w", err)
	}
	return l, nil
}

// awaitReceived waits until assembly has received every span sent.
func (a *process) awaitReceived(ctx context.Context) error {
	_, err := a.awaitLedger(ctx, func(*assemblyv1.GetLedgerResponse) bool { return true })
	return err
}

// drain waits until every span sent is decided and stored.
func (a *process) drain(ctx context.Context) (*assemblyv1.GetLedgerResponse, error) {
	return a.awaitLedger(ctx, func(l *assemblyv1.GetLedgerResponse) bool { return l.GetPending() == 0 })
}

// awaitLedger waits until assembly has received exactly the spans sent and reached returns true.
func (a *process) awaitLedger(ctx context.Context, reached func(*assemblyv1.GetLedgerResponse) bool) (*assemblyv1.GetLedgerResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, harness.DrainTimeout)
	defer cancel()

	for {
		l, err := a.ledger(ctx)
		switch {
		case err != nil:
			return nil, err
		case l.GetReceived() > a.spans || l.GetDuplicates() > 0:
			return nil, fmt.Errorf("assembly ledger: %d spans received and %d duplicates, want the %d forwarded", l.GetReceived(), l.GetDuplicates(), a.spans)
		case l.GetReceived() == a.spans && reached(l):
			return l, nil
		}
		if err := program.Sleep(ctx, 5*time.Millisecond); err != nil {
			return nil, fmt.Errorf("assembly ledger: %d of %d spans received, %d pending: %w; it logged %s", l.GetReceived(), a.spans, l.GetPending(),
				err, harness.FormatWarnings(harness.Warnings(a.Output())))
		}
	}
}
