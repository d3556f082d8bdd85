package store

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/triflow/triflow/pkg/storage/table"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
)

// MaxOpinions limits the second opinions of a tenant. They are stored apart from the incidents, so that a write
// cannot make an analysis conflict, and so delay its page.
const MaxOpinions = 1000

func openOpinions(shared *table.Shared, dir string) (*table.Table[*diagnosisv1.SecondOpinion], error) {
	return table.Open(shared, "diagnosis_opinions", filepath.Join(dir, "opinions"), MaxOpinions, func() *diagnosisv1.SecondOpinion { return new(diagnosisv1.SecondOpinion) })
}

// Opinion returns the second opinion on an incident, or nil if there is none.
func (s *Store) Opinion(tenant, id string) (*diagnosisv1.SecondOpinion, error) {
	o, err := s.opinions.Get(tenant, id)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}

	return o, err
}

// PutOpinion stores a second opinion on facts that were read after base was taken. It removes the quotations if Redact has
// been called since.
func (s *Store) PutOpinion(tenant string, base View, id string, o *diagnosisv1.SecondOpinion) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.views[tenant].Redactions != base.Redactions {
		o = redactOpinion(o)
	}

	s.revise(tenant)

	return s.opinions.Put(tenant, id, o)
}

// RequestTimes returns the times of all stored requests of a tenant to a model, in any order.
func (s *Store) RequestTimes(tenant string) (times []time.Time, err error) {
	_, _, err = s.opinions.List(tenant, "", 1, func(o *diagnosisv1.SecondOpinion) bool {
		for _, t := range o.GetRequestTimes() {
			times = append(times, t.AsTime())
		}

		return false
	})

	return times, err
}

// redactOpinions applies redactOpinion to the incidents of a tenant, and deletes the opinions that have outlasted their
// incidents. The caller holds s.mu.
func (s *Store) redactOpinions(tenant string) error {
	rows := map[string]*diagnosisv1.SecondOpinion{}

	for _, e := range s.views[tenant].Entries {
		o, err := s.Opinion(tenant, e.ID)
		if err != nil {
			return err
		}

		if o != nil {
			rows[e.ID] = redactOpinion(o)
		}
	}

	if err := s.opinions.Clear(tenant); err != nil || len(rows) == 0 {
		return err
	}

	return s.opinions.Commit(tenant, rows, nil)
}

// redactOpinion keeps only what the limits on requests need.
func redactOpinion(o *diagnosisv1.SecondOpinion) *diagnosisv1.SecondOpinion {
	return &diagnosisv1.SecondOpinion{
		Model: o.GetModel(), RequestTimes: o.GetRequestTimes(), Period: o.GetPeriod(), Error: "The answer was deleted with the telemetry.",
	}
}

// DispatchOpinions adds the messages for the new second opinions of a tenant. It must not be called between the View and
// the Commit of an update, which would overwrite the messages.
func (s *Store) DispatchOpinions(tenant string, now time.Time) (err error) {
	for _, e := range s.View(tenant).Entries {
		if !e.IsPaging {
			continue
		}

		if failure := s.dispatchOpinion(tenant, e.ID, now); !errors.Is(failure, ErrConflict) {
			err = errors.Join(err, failure)
		}
	}

	return err
}

func (s *Store) dispatchOpinion(tenant, id string, now time.Time) error {
	view := s.View(tenant)

	o, err := s.Opinion(tenant, id)
	if o.GetAnswer() == nil {
		return err
	}

	record, err := s.Get(tenant, id)
	if err != nil {
		return err
	}

	policy, err := s.Policy(tenant, view, now)
	if err != nil || !policy.DispatchOpinion(record, o) {
		return err
	}

	return s.Commit(tenant, view, []lifecycle.Update{{New: record}})
}
