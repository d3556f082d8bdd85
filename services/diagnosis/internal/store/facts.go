package store

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const maxLinks = 1000

// ErrTooManyLinks is returned by AddLink.
var ErrTooManyLinks = fmt.Errorf("a tenant can have at most %d identity links; delete one", maxLinks)

func openLinks(shared *table.Shared, dir string) (*table.Table[*diagnosisv1.IdentityLink], error) {
	return table.Open(shared, "diagnosis_links", filepath.Join(dir, "links"), maxLinks, func() *diagnosisv1.IdentityLink { return new(diagnosisv1.IdentityLink) })
}

// Links returns the identity links of a tenant.
func (s *Store) Links(tenant string) ([]*diagnosisv1.IdentityLink, error) {
	links, _, err := s.links.List(tenant, "", maxLinks, nil)
	return links, err
}

// LinkID returns the ID under which a link is stored.
func LinkID(link *diagnosisv1.IdentityLink) string {
	key := []string{link.GetFrom()}
	if link.GetKind() == diagnosisv1.IdentityLinkKind_IDENTITY_LINK_KIND_DEPENDENCY {
		key = append(key, link.GetTo())
	}

	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", key)))
}

// AddLink sets the ID of a link and stores it. It replaces an equal dependency, or an alias from the same name.
// It returns ErrTooManyLinks or ErrTooManyTenants.
func (s *Store) AddLink(tenant string, link *diagnosisv1.IdentityLink) error {
	link.Id = LinkID(link)

	s.mu.Lock()
	defer s.mu.Unlock()

	if err := checkTenantLimit(s.links.Tenants(), tenant); err != nil {
		return err
	}

	all, err := s.Links(tenant)
	if err != nil {
		return err
	}

	exists := slices.ContainsFunc(all, func(l *diagnosisv1.IdentityLink) bool { return l.GetId() == link.GetId() })
	if !exists && len(all) >= maxLinks {
		return ErrTooManyLinks
	}

	return s.links.Put(tenant, link.GetId(), link)
}

// DeleteLink removes a link, or returns ErrNotFound.
func (s *Store) DeleteLink(tenant, id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if _, err := s.links.Get(tenant, id); err != nil {
		return err
	}

	return s.links.Commit(tenant, map[string]*diagnosisv1.IdentityLink{id: nil}, nil)
}

// IncidentTimes returns the range from the first to the last symptom of each incident, or of each that affects one of some
// services. It omits chronic incidents, whose harm belongs to the baseline.
func (s *Store) IncidentTimes(tenant string, serviceIDs []string) (ranges []summary.Range) {
	isSelected := func(id string) bool { return slices.Contains(serviceIDs, id) }

	for _, e := range s.View(tenant).Entries {
		isAffected := len(serviceIDs) == 0 || len(e.Services) == 0 || slices.ContainsFunc(e.Services, isSelected)

		if isAffected && !e.IsChronic {
			ranges = append(ranges, summary.Range{Start: int64(e.Fault.Start), End: int64(e.Fault.End)})
		}
	}

	return ranges
}

// ChangesIn returns the reported changes in a range.
func (s *Store) ChangesIn(tenant string, r summary.Range) ([]*diagnosisv1.Change, error) {
	changes, _, err := s.changes.List(tenant, "", maxChanges, func(c *diagnosisv1.Change) bool {
		return r.Contains(c.GetTime().AsTime().UnixMilli())
	})

	return changes, err
}
