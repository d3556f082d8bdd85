package facts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// largeSystemEntities is the size from which a table is reused. The table of 1,000 services takes about 1 s of CPU time.
	largeSystemEntities = 200
	// A cached table is replaced after refreshInterval. Until its successor is ready, it is used for up to identityPeriod.
	refreshInterval = time.Minute
)

// latestTables holds the identity tables of the latest telemetry of large tenants. It is safe for concurrent use.
type latestTables struct {
	now func() time.Time
	// read builds the table of the context's tenant. It must have its own deadline.
	read  func(context.Context) (identityTable, error)
	reads singleflight.Group

	// lifetime is the parent of the contexts of all reads, and running counts those reads.
	lifetime context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu       sync.Mutex // guards the following fields, and additions to running
	byTenant map[string]cachedTable
	// deletions counts the calls of forget. A read that began before one must not be cached or shared.
	deletions int
}

type cachedTable struct {
	identityTable
	// links has the stored links of the tenant from before the table was read.
	links    []*diagnosisv1.IdentityLink
	readTime time.Time
}

func newLatestTables(now func() time.Time, read func(context.Context) (identityTable, error)) *latestTables {
	lifetime, cancel := context.WithCancel(context.Background())
	return &latestTables{now: now, read: read, lifetime: lifetime, cancel: cancel, byTenant: map[string]cachedTable{}}
}

// get returns a table that has the given links. The caller must not modify it.
func (l *latestTables) get(ctx context.Context, links []*diagnosisv1.IdentityLink) (identityTable, error) {
	name := tenant.FromContext(ctx)

	l.mu.Lock()
	cached, isCached := l.byTenant[name]
	deletions := l.deletions
	l.mu.Unlock()

	age := l.now().Sub(cached.readTime)
	isUsable := isCached && age < identityPeriod && slices.EqualFunc(cached.links, links, isSameLink)

	if isUsable && age < refreshInterval {
		return cached.identityTable, nil
	}

	// The read continues without its caller, who may not wait for as long as a large table takes.
	refreshed := l.reads.DoChan(readKey(name, deletions, links), func() (any, error) { return l.refresh(ctx, deletions, links) })

	if isUsable {
		return cached.identityTable, nil
	}

	select {
	case result := <-refreshed:
		table, _ := result.Val.(identityTable)
		return table, result.Err
	case <-ctx.Done():
		return identityTable{}, status.FromContextError(ctx.Err()).Err()
	}
}

// refresh reads and caches a table. It uses only the values of the caller's context.
func (l *latestTables) refresh(caller context.Context, deletions int, links []*diagnosisv1.IdentityLink) (identityTable, error) {
	if !l.begin() {
		return identityTable{}, status.Error(codes.Unavailable, "the diagnosis service is stopping")
	}
	defer l.running.Done()

	ctx, cancel := context.WithCancel(context.WithoutCancel(caller))
	defer cancel()

	stop := context.AfterFunc(l.lifetime, cancel)
	defer stop()

	table, err := l.read(ctx)
	if err != nil {
		return identityTable{}, err
	}

	name, now := tenant.FromContext(ctx), l.now()

	l.mu.Lock()
	defer l.mu.Unlock()

	maps.DeleteFunc(l.byTenant, func(other string, t cachedTable) bool { return other == name || now.Sub(t.readTime) >= identityPeriod })

	if len(table.identities) >= largeSystemEntities && deletions == l.deletions {
		l.byTenant[name] = cachedTable{identityTable: table, links: links, readTime: now}
	}

	return table, nil
}

// begin counts a read, unless close has been called.
func (l *latestTables) begin() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.lifetime.Err() != nil {
		return false
	}

	l.running.Add(1)

	return true
}

// forget discards the table of a tenant.
func (l *latestTables) forget(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	delete(l.byTenant, name)
	l.deletions++
}

// close cancels the reads and waits for them.
func (l *latestTables) close() {
	l.mu.Lock()
	l.cancel()
	l.mu.Unlock()

	l.running.Wait()
}

func isSameLink(a, b *diagnosisv1.IdentityLink) bool { return proto.Equal(a, b) }

// readKey keeps a caller from sharing a read that began before a deletion or a change of the links.
func readKey(tenantName string, deletions int, links []*diagnosisv1.IdentityLink) string {
	key := fmt.Append(nil, deletions, " ", tenantName)

	for _, link := range links {
		key, _ = proto.MarshalOptions{}.MarshalAppend(append(key, 0), link) // stored links are valid
	}

	return string(key)
}
