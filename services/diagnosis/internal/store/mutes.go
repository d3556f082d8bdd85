package store

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// A tenant has up to maxMutes, of which maxActiveMutes have not ended. The others are kept for the
// incidents that they have held.
const maxMutes, maxActiveMutes = 500, 100

// ErrTooManyMutes is returned by AddMute.
var ErrTooManyMutes = fmt.Errorf("a tenant can have at most %d active mutes; end one, or mute a namespace", maxActiveMutes)

// Mutes returns the active and ended mutes of a tenant, latest first.
func (s *Store) Mutes(tenant string) ([]*diagnosisv1.Mute, error) {
	mutes, _, err := s.mutes.List(tenant, "", maxMutes, nil)
	return mutes, err
}

// AddMute stores a mute that has just begun. It returns ErrTooManyMutes or ErrTooManyTenants.
func (s *Store) AddMute(tenant string, m *diagnosisv1.Mute) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := checkTenantLimit(s.mutes.Tenants(), tenant); err != nil {
		return err
	}

	all, err := s.Mutes(tenant)
	if err != nil {
		return err
	}

	var ended []*diagnosisv1.Mute
	for _, other := range all {
		if !other.GetEndTime().AsTime().After(m.GetCreateTime().AsTime()) {
			ended = append(ended, other)
		}
	}
	if len(all)-len(ended) >= maxActiveMutes {
		return ErrTooManyMutes
	}

	rows := map[string]*diagnosisv1.Mute{m.GetId(): m}
	if len(all) == maxMutes { // the table would evict the oldest mute, which may be active
		rows[ended[len(ended)-1].GetId()] = nil
	}
	return s.commitMutes(tenant, rows, m.GetCreateTime().AsTime())
}

// EndMute ends a mute at now, unless it has ended. It returns the mute, or ErrNotFound.
func (s *Store) EndMute(tenant, id string, now time.Time) (*diagnosisv1.Mute, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	m, err := s.mutes.Get(tenant, id)
	if err != nil || !m.GetEndTime().AsTime().After(now) {
		return m, err
	}

	m.EndTime = timestamppb.New(now)
	return m, s.commitMutes(tenant, map[string]*diagnosisv1.Mute{id: m}, now)
}

// commitMutes stores rows and announces the incidents that they may affect. The caller holds s.mu.
func (s *Store) commitMutes(tenant string, rows map[string]*diagnosisv1.Mute, now time.Time) error {
	if err := s.mutes.Commit(tenant, rows, nil); err != nil {
		return err
	}

	s.revise(tenant)

	for _, e := range s.views[tenant].Entries {
		if e.Ongoing {
			s.onChange(tenant, e.ID)
		}
	}
	return s.regrade(tenant, now)
}
