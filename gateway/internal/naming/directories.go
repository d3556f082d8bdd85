// Package naming resolves the names of services in the requests that the gateway forwards, and implements
// NameService with the same rules.
package naming

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/entity/names"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// lifetime is the time for which a directory is reused.
	lifetime = 10 * time.Second
	// readTimeout limits how long an unavailable service delays a request.
	readTimeout = 3 * time.Second
	// maxTenants limits the directories. The oldest is read again when it is needed.
	maxTenants = 100
)

// Directories reads and caches the names of each tenant. It is safe for concurrent use.
type Directories struct {
	assembly  assemblyv1.AssemblyServiceClient
	diagnosis diagnosisv1.DiagnosisServiceClient
	now       func() time.Time

	mu       sync.Mutex // guards byTenant and its values
	byTenant map[string]*cached
}

type cached struct {
	// reading holds a token while the directory is read, so that concurrent requests share the result.
	reading   chan struct{}
	directory *names.Directory
	err       error
	readTime  time.Time
}

// NewDirectories returns an empty cache. The clients must not resolve names.
func NewDirectories(assembly assemblyv1.AssemblyServiceClient, diagnosis diagnosisv1.DiagnosisServiceClient, now func() time.Time) *Directories {
	return &Directories{assembly: assembly, diagnosis: diagnosis, now: now, byTenant: map[string]*cached{}}
}

// hasSeen reports whether the latest directory of the context's tenant, however old, has an entity that a filter selects.
func (d *Directories) hasSeen(ctx context.Context, filter string) bool {
	latest := d.copyOf(d.entry(ctx)).directory
	return latest != nil && latest.Has(filter)
}

// current returns the directory of the context's tenant. It fails if the entities cannot be listed.
func (d *Directories) current(ctx context.Context) (*names.Directory, error) {
	entry := d.entry(ctx)

	select {
	case entry.reading <- struct{}{}:
		defer func() { <-entry.reading }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	if latest := d.copyOf(entry); d.now().Sub(latest.readTime) < lifetime {
		return latest.directory, latest.err
	}

	// The picker cancels its request at each keystroke, and the next request needs the result.
	directory, err := d.read(context.WithoutCancel(ctx))

	d.mu.Lock()
	defer d.mu.Unlock()

	entry.directory = directory
	entry.err = err
	entry.readTime = d.now()

	return directory, err
}

// expire makes the next call of current read the directory of the context's tenant again.
func (d *Directories) expire(ctx context.Context) {
	entry := d.entry(ctx)

	d.mu.Lock()
	defer d.mu.Unlock()

	entry.readTime = time.Time{}
}

func (d *Directories) copyOf(entry *cached) cached {
	d.mu.Lock()
	defer d.mu.Unlock()

	return *entry
}

func (d *Directories) entry(ctx context.Context) *cached {
	d.mu.Lock()
	defer d.mu.Unlock()

	name := tenant.FromContext(ctx)
	if entry := d.byTenant[name]; entry != nil {
		return entry
	}

	if len(d.byTenant) == maxTenants {
		var oldest string
		for other, entry := range d.byTenant {
			if oldest == "" || entry.readTime.Before(d.byTenant[oldest].readTime) {
				oldest = other
			}
		}

		delete(d.byTenant, oldest)
	}

	d.byTenant[name] = &cached{reading: make(chan struct{}, 1)}

	return d.byTenant[name]
}

// read combines the entities of all retained telemetry with the identity table, which adds aliases, hosts and
// stores without an address.
func (d *Directories) read(ctx context.Context) (*names.Directory, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	var (
		requests sync.WaitGroup
		table    *diagnosisv1.ListIdentitiesResponse
	)

	// There is no table without telemetry, and the other names are useful without it.
	requests.Go(func() { table, _ = d.diagnosis.ListIdentities(ctx, new(diagnosisv1.ListIdentitiesRequest)) })

	listed, err := d.assembly.ListNames(ctx, new(assemblyv1.ListNamesRequest))
	requests.Wait()

	if err != nil {
		return nil, fmt.Errorf("list entities: %w", err)
	}

	namespaces := map[string][]string{}
	for _, namespace := range listed.GetNamespaces() {
		namespaces[namespace.GetName()] = namespace.GetServiceIds()
	}

	ids := listed.GetServiceIds()
	aliases := map[string]string{}

	// The table has an alias only while telemetry uses it.
	for _, link := range table.GetLinks() {
		if link.GetKind() == diagnosisv1.IdentityLinkKind_IDENTITY_LINK_KIND_ALIAS {
			aliases[link.GetFrom()] = link.GetTo()
		}
	}

	for _, e := range table.GetIdentities() {
		ids = append(ids, e.GetId())

		for _, alias := range e.GetAliases() {
			aliases[alias.GetName()] = e.GetId()
		}
	}

	return names.New(ids, aliases).WithKubernetes(namespaces), nil
}
