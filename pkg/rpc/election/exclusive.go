package election

import (
	"context"
	"errors"
	"fmt"

	"github.com/triflow/triflow/internal/ctxtime"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// minRenewals is how often another holder's expiry time must change to show that it is running. A
// change of the Raft leader also moves the expiry time.
const minRenewals = 3

// ErrDuplicate is returned when another running instance holds the lease.
var ErrDuplicate = errors.New("another instance is running")

// AcquireExclusive acquires the lease of a service that allows only one instance. If the holder has
// crashed, it waits for the lease to expire. Its only error is ErrDuplicate: a single instance must
// be able to start while sampling is unavailable.
func (l *Lease) AcquireExclusive(ctx context.Context) error {
	var last *samplingv1.Lease
	for renewals := 0; ; {
		other, _ := l.acquire(ctx)
		if other == nil {
			return nil
		}
		if other.GetHolder() != last.GetHolder() {
			renewals = 0
			l.Log.Warn("waiting for the lease of another instance to expire", "holder", other.GetHolder())
		} else if !other.GetExpireTime().AsTime().Equal(last.GetExpireTime().AsTime()) {
			renewals++
		}
		if renewals == minRenewals {
			return fmt.Errorf("%w (%s)", ErrDuplicate, other.GetHolder())
		}

		last = other
		_ = ctxtime.Sleep(ctx, interval) // the next call fails if ctx is done
	}
}

// KeepExclusive repeats AcquireExclusive until it fails or ctx is done, and then releases the lease.
func (l *Lease) KeepExclusive(ctx context.Context) error {
	defer l.release(ctx)
	return l.KeepShared(ctx)
}

// KeepShared is like KeepExclusive for a group of instances that use the same ID. It does not release
// the lease, because the others still need it.
func (l *Lease) KeepShared(ctx context.Context) error {
	for range ctxtime.Ticks(ctx, interval) {
		if err := l.AcquireExclusive(ctx); err != nil {
			return err
		}
	}
	return nil
}
