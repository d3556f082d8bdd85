package facts

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// LargeSystemEntities is the size from which a table is reused. The table of 1,000 services takes about 3 s of CPU time.
	LargeSystemEntities = 200
	// A cached table is replaced after refreshInterval. Until its successor is ready, it is used for up to identityPeriod.
	refreshInterval = time.Minute
)

// latestTables holds the identity tables of the latest telemetry of large tenants. It is safe for concurrent use.
type latestTables struct {
	now func() time.Time
	// read builds the table of the context's tenant. It must have its own deadline.
	read  func(context.Context) ([]*diagnosisv1.Identity, error)
	reads singleflight.Group

	mu       sync.Mutex // guards byTenant
	byTenant map[string]cachedTable
}

type cachedTable struct {
	identities []*diagnosisv1.Identity
	// links has the stored links of the tenant from before the table was read.
	links    []*diagnosisv1.IdentityLink
	readTime time.Time
}

// get returns a table that has the given links. The caller must not modify it.
func (l *latestTables) get(ctx context.Context, links []*diagnosisv1.IdentityLink) ([]*diagnosisv1.Identity, error) {
	name := tenant.FromContext(ctx)

	l.mu.Lock()
	cached, isCached := l.byTenant[name]
	l.mu.Unlock()

	age := l.now().Sub(cached.readTime)
	isUsable := isCached && age < identityPeriod && slices.EqualFunc(cached.links, links, isSameLink)

	if isUsable && age < refreshInterval {
		return cached.identities, nil
	}

	// The read continues without its caller, who may not wait for as long as a large table takes.
	refreshed := l.reads.DoChan(readKey(name, links), func() (any, error) { return l.refresh(context.WithoutCancel(ctx), links) })

	if isUsable {
		return cached.identities, nil
	}

	select {
	case result := <-refreshed:
		identities, _ := result.Val.([]*diagnosisv1.Identity)
		return identities, result.Err
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
}

func (l *latestTables) refresh(ctx context.Context, links []*diagnosisv1.IdentityLink) ([]*diagnosisv1.Identity, error) {
	identities, err := l.read(ctx)
	if err != nil {
		return nil, err
	}

	name, now := tenant.FromContext(ctx), l.now()

	l.mu.Lock()
	defer l.mu.Unlock()

	maps.DeleteFunc(l.byTenant, func(other string, t cachedTable) bool { return other == name || now.Sub(t.readTime) >= identityPeriod })

	if len(identities) >= LargeSystemEntities {
		l.byTenant[name] = cachedTable{identities: identities, links: links, readTime: now}
	}

	return identities, nil
}

func isSameLink(a, b *diagnosisv1.IdentityLink) bool { return proto.Equal(a, b) }

// readKey keeps a caller from sharing a read that began before a change of the links.
func readKey(tenantName string, links []*diagnosisv1.IdentityLink) string {
	key := []byte(tenantName)

	for _, link := range links {
		key, _ = proto.MarshalOptions{}.MarshalAppend(append(key, 0), link) // stored links are valid
	}

	return string(key)
}
