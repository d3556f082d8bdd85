package store

import (
	"errors"
	"path/filepath"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// MaxAlerts limits the alerts of a tenant, and their reports. The oldest are deleted first.
const MaxAlerts = 2000

// alertStore holds the alerts of other systems. Their reports are separate, because they are large and lists omit them.
type alertStore struct {
	entries *table.Table[*diagnosisv1.Alert]
	reports *table.Table[*diagnosisv1.Incident]

	// revisions counts the writes of each tenant. lastAnalyses caches the results of Store.LastAlertAnalysis.
	revisions    *tenant.Map[*atomic.Uint64]
	lastAnalyses *tenant.Map[*atomic.Pointer[lastAnalysis]]
}

// lastAnalysis is the latest analysis time of a tenant's alerts at a revision.
type lastAnalysis struct {
	revision uint64
	time     time.Time
}

func openAlerts(shared *table.Shared, dir string) (s alertStore, err error) {
	s.revisions = tenant.NewMap(func() *atomic.Uint64 { return new(atomic.Uint64) })
	s.lastAnalyses = tenant.NewMap(func() *atomic.Pointer[lastAnalysis] { return new(atomic.Pointer[lastAnalysis]) })

	s.entries, err = table.Open(shared, "diagnosis_alerts", filepath.Join(dir, "alerts"), MaxAlerts, func() *diagnosisv1.Alert { return new(diagnosisv1.Alert) })
	if err != nil {
		return s, err
	}

	s.reports, err = table.Open(shared, "diagnosis_alert_reports", filepath.Join(dir, "alert-reports"), MaxAlerts, func() *diagnosisv1.Incident { return new(diagnosisv1.Incident) })
	if err != nil {
		return s, errors.Join(err, s.entries.Close())
	}

	return s, nil
}

func (s alertStore) clear(tenant string) error {
	defer s.revisions.Get(tenant).Add(1)

	return errors.Join(s.entries.Clear(tenant), s.reports.Clear(tenant))
}

func (s alertStore) close() error { return errors.Join(s.entries.Close(), s.reports.Close()) }

// MergeFunc returns the alert to store, or nil. stored is nil for a new alert. It must not modify its arguments.
type MergeFunc func(stored, next *diagnosisv1.Alert) *diagnosisv1.Alert

// MergeAlerts atomically stores the results of merge. If there are any, it first stores report under the report ID of the
// first alert, unless report is nil. It may return ErrTooManyTenants.
func (s *Store) MergeAlerts(tenant string, alerts []*diagnosisv1.Alert, report *diagnosisv1.Incident, merge MergeFunc) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if err := checkTenantLimit(s.AlertTenants(), tenant); err != nil {
		return err
	}

	rows := map[string]*diagnosisv1.Alert{}

	for _, a := range alerts {
		stored, err := s.alerts.entries.Get(tenant, a.GetId())
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		if merged := merge(stored, a); merged != nil && !proto.Equal(merged, stored) {
			rows[a.GetId()] = merged
		}
	}

	if len(rows) == 0 {
		return nil
	}

	if report != nil {
		if err := s.alerts.reports.Put(tenant, alerts[0].GetReportId(), report); err != nil {
			return err
		}
	}

	defer s.alerts.revisions.Get(tenant).Add(1)

	return s.alerts.entries.Commit(tenant, rows, nil)
}

// AlertRevision returns a number that changes after each write of a tenant's alerts. Read it before the alerts.
func (s *Store) AlertRevision(tenant string) uint64 { return s.alerts.revisions.Peek(tenant).Load() }

// LastAlertAnalysis returns the latest analysis time of a tenant's alerts. It reads the alerts only after a write.
func (s *Store) LastAlertAnalysis(tenant string) (time.Time, error) {
	current := lastAnalysis{revision: s.AlertRevision(tenant)}
	if cached := s.alerts.lastAnalyses.Peek(tenant).Load(); cached != nil && cached.revision == current.revision {
		return cached.time, nil
	}

	_, _, err := s.ListAlerts(tenant, "", MaxAlerts, func(a *diagnosisv1.Alert) bool {
		if analyzed := a.GetAnalysisTime().AsTime(); analyzed.After(current.time) {
			current.time = analyzed
		}

		return false
	})

	// Only tenants with alerts are cached, because their number is limited.
	if err == nil && !current.time.IsZero() {
		s.alerts.lastAnalyses.Get(tenant).Store(&current)
	}

	return current.time, err
}

// ListAlerts returns a page of the alerts that keep accepts; see table.List.
func (s *Store) ListAlerts(tenant, before string, limit int, keep func(*diagnosisv1.Alert) bool) (alerts []*diagnosisv1.Alert, next string, err error) {
	return s.alerts.entries.List(tenant, before, limit, keep)
}

// AlertReport returns the report with an ID, without its view, or ErrNotFound.
func (s *Store) AlertReport(tenant, id string) (*diagnosisv1.Incident, error) {
	return s.alerts.reports.Get(tenant, id)
}

// AlertTenants returns the sorted tenants that have alerts.
func (s *Store) AlertTenants() []string { return s.alerts.entries.Tenants() }
