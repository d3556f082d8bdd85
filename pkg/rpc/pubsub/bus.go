// Package pubsub delivers best-effort change notifications. A watcher that may have missed some,
// because it was slow or Redis was unavailable, receives the zero Change and should reload.
package pubsub

import (
	"context"
	"sync"

	"github.com/triflow/triflow/pkg/tenant"
)

// Change identifies a changed resource. The zero value means that anything may have changed.
type Change struct {
	Tenant string `json:"tenant"`
	Kind   string `json:"kind"`
	ID     string `json:"id"`
}

const watcherBufferSize = 64

// Bus delivers changes within a process. The zero value is ready to use. It is safe for concurrent
// use.
type Bus struct {
	mu       sync.Mutex             // guards watchers
	watchers map[chan Change]string // tenant of each watcher
}

// Publish sends c to the watchers of its tenant, or the zero Change to all, without blocking. If a
// watcher's buffer is full, its contents are replaced by the zero Change.
func (b *Bus) Publish(_ context.Context, c Change) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for w, watched := range b.watchers {
		if c.Tenant != watched && c != (Change{}) {
			continue
		}

		select {
		case w <- c:
		default:
			drain(w)
			w <- Change{}
		}
	}
}

// Watch returns the future changes of the tenant of ctx. The channel is closed when ctx is done.
func (b *Bus) Watch(ctx context.Context) <-chan Change {
	w := make(chan Change, watcherBufferSize)
	b.mu.Lock()
	if b.watchers == nil {
		b.watchers = make(map[chan Change]string)
	}

	b.watchers[w] = tenant.FromContext(ctx)
	b.mu.Unlock()
	context.AfterFunc(ctx, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.watchers, w)
		close(w)
	})
	return w
}

// drain empties w. It stays empty because the only sender, Publish, holds the lock.
func drain(w chan Change) {
	for {
		select {
		case <-w:
		default:
			return
		}
	}
}
