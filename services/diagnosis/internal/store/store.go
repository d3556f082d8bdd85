// Package store keeps the incidents of each tenant, their evidence bundles and second opinions, mutes, rules, and
// reported changes and alerts.
package store

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/rules"
	"github.com/triflow/triflow/pkg/storage/table"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/grade"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/migrate"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// pageSize limits the records that a scan holds in memory.
	pageSize = 100
	// maxExamples limits the examples and the outcomes of a model.
	maxExamples = 500
)

var (
	// ErrNotFound is returned for an unknown incident or bundle.
	ErrNotFound = table.ErrNotFound
	// ErrConflict is returned by Commit if a user changed the incidents after the View was taken.
	ErrConflict = errors.New("incidents were modified concurrently")
)

// Entry is the part of an incident that is kept in memory.
type Entry struct {
	ID string
	// Fault is the time from the start to the latest harm.
	Fault evidence.Range
	// Ongoing is true while the harm lasts. Dismissed is the latest harm at the time when a user closed the incident, or 0.
	Ongoing    bool
	Dismissed  evidence.Time
	Services   []string
	Operations []*diagnosisv1.HarmedOperation
	// Cause is the ID of the first cause, and Stated the ID in the feedback. Either may be empty.
	Cause, Stated string
	Severity      diagnosisv1.Severity
	Live          bool
	IsChronic     bool
	Updated       time.Time
	// IsPaging is true if the messages of the incident say that it is open and above the severity info.
	IsPaging bool
	// IsFiring, IsRetryDue and AlertsUpdated are the fields firing, retry_due and update_time of diagnosisv1.IncidentRecord_Group.
	IsFiring, IsRetryDue bool
	AlertsUpdated        int64
	// FactsEnd is the end of the period of its facts. It is zero if there are none.
	FactsEnd time.Time
	// Remediated is the time at which its latest remediation started or ended. It is zero if there is none.
	Remediated time.Time
	// Example is set if the incident has feedback that names an entity with telemetry, or that ties facts to its cause.
	Example *cause.Example
	// Outcomes has one element per remediated cause. Feedback replaces them.
	Outcomes  []cause.Outcome
	Precedent *history.Precedent
}

// View is an immutable index of the incidents of a tenant.
type View struct {
	// Entries is sorted by ID.
	Entries []Entry
	// Rules has the rules of the tenant, or else the default ones.
	Rules rules.List
	// Edits increases with each call of Edit and UpdateRules, and Redactions with each call of Redact.
	Edits, Redactions int
	// Revision increases with each write of an incident, a mute or an opinion.
	Revision uint64
}

// Store is safe for concurrent use. Writes of incidents and changes are durable on return.
type Store struct {
	incidents *table.Table[*diagnosisv1.IncidentRecord]
	changes   *table.Table[*diagnosisv1.Change]
	mutes     *table.Table[*diagnosisv1.Mute]
	rules     *table.Table[*diagnosisv1.RulesRecord]
	links     *table.Table[*diagnosisv1.IdentityLink]
	opinions  *table.Table[*diagnosisv1.SecondOpinion]
	bundles   bundleStore
	alerts    alertStore
	limit     int
	onChange  func(tenant, id string)

	mu    sync.Mutex // guards the fields below and serializes writes
	views map[string]View
	// ownRules has the lists of the tenants that have stored one.
	ownRules     map[string]rules.List
	defaultRules rules.List
}

// Open opens or creates a store that keeps limit incidents per tenant. onChange is called for each
// incident that is written or withdrawn, and must not block. shared may be nil.
func Open(shared *table.Shared, dir string, limit int, onChange func(tenant, id string)) (*Store, error) {
	incidents, err := table.Open(shared, "diagnosis_incidents", filepath.Join(dir, "records"), limit, func() *diagnosisv1.IncidentRecord { return new(diagnosisv1.IncidentRecord) })
	if err != nil {
		return nil, err
	}

	changes, err := table.Open(shared, "diagnosis_changes", filepath.Join(dir, "changes"), maxChanges, func() *diagnosisv1.Change { return new(diagnosisv1.Change) })
	if err != nil {
		return nil, errors.Join(err, incidents.Close())
	}

	mutes, err := table.Open(shared, "diagnosis_mutes", filepath.Join(dir, "mutes"), maxMutes, func() *diagnosisv1.Mute { return new(diagnosisv1.Mute) })
	if err != nil {
		return nil, errors.Join(err, incidents.Close(), changes.Close())
	}

	bundles, err := openBundles(shared, filepath.Join(dir, "bundles"))
	if err != nil {
		return nil, errors.Join(err, incidents.Close(), changes.Close(), mutes.Close())
	}

	s := &Store{incidents: incidents, changes: changes, mutes: mutes, bundles: bundles, limit: limit, onChange: onChange, views: map[string]View{}}
	if s.alerts, err = openAlerts(shared, dir); err != nil {
		return nil, errors.Join(err, incidents.Close(), changes.Close(), mutes.Close(), bundles.close())
	}
	if s.rules, err = openRules(shared, dir); err != nil {
		return nil, errors.Join(err, incidents.Close(), changes.Close(), mutes.Close(), bundles.close(), s.alerts.close())
	}
	if s.links, err = openLinks(shared, dir); err != nil {
		return nil, errors.Join(err, incidents.Close(), changes.Close(), mutes.Close(), bundles.close(), s.alerts.close(), s.rules.Close())
	}
	if s.opinions, err = openOpinions(shared, dir); err != nil {
		return nil, errors.Join(err, incidents.Close(), changes.Close(), mutes.Close(), bundles.close(), s.alerts.close(), s.rules.Close(), s.links.Close())
	}
	if err := s.loadViews(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// loadViews indexes the stored incidents and rules. It counts as an edit, so that pending commits conflict.
func (s *Store) loadViews() error {
	for _, name := range s.incidents.Tenants() {
		var entries []Entry
		_, _, err := s.incidents.List(name, "", 1, func(r *diagnosisv1.IncidentRecord) bool {
			entries = append(entries, newEntry(r))
			return false
		})
		if err != nil {
			return err
		}
		slices.Reverse(entries)

		old := s.views[name]
		s.views[name] = View{Entries: entries, Edits: old.Edits + 1, Redactions: old.Redactions, Revision: old.Revision + 1}
	}
	return s.loadRules()
}

func newEntry(r *diagnosisv1.IncidentRecord) Entry {
	i := r.GetIncident()
	e := Entry{
		Fault: report.Fault(i), Ongoing: report.IsOpen(i), Dismissed: evidence.Time(r.GetManualEnd()),
		ID: i.GetId(), Services: i.GetServiceIds(), Cause: report.FirstCause(i).GetServiceId(), Stated: i.GetFeedback().GetServiceId(),
		Severity: i.GetSeverity(), Live: i.GetLive(), Updated: i.GetUpdateTime().AsTime(), Precedent: history.NewPrecedent(r),
		Operations: r.GetOperations(), IsPaging: dispatch.IsPaging(i), IsChronic: i.GetChronic(),
		IsFiring: r.GetGroup().GetFiring(), IsRetryDue: r.GetGroup().GetRetryDue(), AlertsUpdated: r.GetGroup().GetUpdateTime(),
	}

	if d := i.GetDifference(); len(d.GetFacts()) > 0 {
		e.FactsEnd = d.GetPeriod().GetEndTime().AsTime()
	}

	if times := report.RemediationTimes(i); len(times) > 0 {
		e.Remediated = times[len(times)-1]
	}

	if marked := r.GetAtDisposition(); marked != nil && e.Dismissed == 0 {
		e.Dismissed = report.Fault(marked.GetIncident()).End
	}

	switch f := i.GetFeedback(); {
	case i.GetDisposition() != nil, f.GetWithoutTelemetry() && len(f.GetFacts()) == 0:
	case f != nil:
		e.Example = &cause.Example{Entity: f.GetServiceId(), Kind: knowledge.Kind(f.GetFaultType())}

		for _, fact := range f.GetFacts() {
			e.Example.Keys = append(e.Example.Keys, fact.GetKey())
			e.Example.IncidentID = i.GetId()
		}

		for _, fact := range i.GetDifference().GetFacts() {
			if key := fact.GetKey(); key != "" && len(e.Example.Keys) > 0 && !slices.Contains(e.Example.Keys, key) {
				e.Example.OtherKeys = append(e.Example.OtherKeys, key)
			}
		}
	default:
		e.Outcomes = outcomes(r)
	}
	return e
}

// outcomes returns the last outcome for each cause, so that several attempts count once.
func outcomes(r *diagnosisv1.IncidentRecord) (all []cause.Outcome) {
	for _, remediation := range r.GetRemediations() {
		if o := remediation.GetOutcome(); o != nil {
			next := cause.Outcome{Entity: o.GetServiceId(), Kind: knowledge.Kind(o.GetFaultType()), Recovered: o.GetRecovered()}
			all = slices.DeleteFunc(all, func(old cause.Outcome) bool { return old.Entity == next.Entity && old.Kind == next.Kind })
			all = append(all, next)
		}
	}
	return all
}

// Close closes the store, which must not be used afterward.
func (s *Store) Close() error {
	return errors.Join(s.incidents.Close(), s.changes.Close(), s.mutes.Close(), s.rules.Close(), s.links.Close(), s.opinions.Close(), s.bundles.close(), s.alerts.close())
}

// Tenants returns the sorted tenants that have incidents.
func (s *Store) Tenants() []string { return s.incidents.Tenants() }

// View returns the current index of a tenant.
func (s *Store) View(tenant string) View {
	s.mu.Lock()
	defer s.mu.Unlock()

	v := s.views[tenant]
	v.Rules = s.rulesOf(tenant)
	return v
}

// Precedents returns what later incidents show of each incident, sorted by ID.
func (v View) Precedents() []*history.Precedent {
	precedents := make([]*history.Precedent, len(v.Entries))
	for i, e := range v.Entries {
		precedents[i] = e.Precedent
	}
	return precedents
}

// Model returns what the ranking learns from the latest incidents.
func (v View) Model(base *knowledge.Base) cause.Model {
	m := cause.Model{Knowledge: base}

	for _, e := range slices.Backward(v.Entries) {
		if e.Example != nil && len(m.Examples) < maxExamples {
			m.Examples = append(m.Examples, *e.Example)
		}
		if len(m.Outcomes) < maxExamples {
			m.Outcomes = append(m.Outcomes, e.Outcomes...)
		}
	}

	return m
}

// IDs returns the sorted IDs of the incidents.
func (v View) IDs() []string {
	ids := make([]string, len(v.Entries))
	for i, e := range v.Entries {
		ids[i] = e.ID
	}
	return ids
}

// With returns v with some records, keyed by ID. A nil record removes its incident.
func (v View) With(rows map[string]*diagnosisv1.IncidentRecord) View {
	// Readers share the entries of a view, so they are copied.
	entries := make([]Entry, 0, len(v.Entries)+len(rows))

	for _, e := range v.Entries {
		if _, replaced := rows[e.ID]; !replaced {
			entries = append(entries, e)
		}
	}

	for _, r := range rows {
		if r != nil {
			entries = append(entries, newEntry(r))
		}
	}

	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.ID, b.ID) })
	v.Entries = entries

	return v
}

func (v View) conflicts(base View) bool {
	return v.Edits != base.Edits || v.Redactions != base.Redactions
}

// Get returns an incident in the current format, or ErrNotFound.
func (s *Store) Get(tenant, id string) (*diagnosisv1.IncidentRecord, error) {
	record, err := s.incidents.Get(tenant, id)

	// An incident whose alerts are damaged remains readable. It continues like an incident of format 9, which has none.
	_ = migrate.GobGroup(record.GetGroup())

	return record, err
}

// Public returns an incident as in report.Public, with what earlier incidents show, or ErrNotFound.
func (s *Store) Public(tenant, id string) (*diagnosisv1.Incident, error) {
	record, err := s.Get(tenant, id)
	if err != nil {
		return nil, err
	}

	i := report.Public(record)

	for _, earlierID := range history.Apply(i, record, s.View(tenant).Precedents()) {
		earlier, err := s.Get(tenant, earlierID)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}

		i.History.Incidents = append(i.History.Incidents, history.Describe(earlier))
	}

	return i, nil
}

// Select returns up to limit incidents for which keep is true, latest first.
func (s *Store) Select(tenant string, limit int, keep func(Entry) bool) (records []*diagnosisv1.IncidentRecord, err error) {
	for _, e := range slices.Backward(s.View(tenant).Entries) {
		if len(records) == limit {
			break
		}
		if !keep(e) {
			continue
		}

		switch r, err := s.Get(tenant, e.ID); {
		case err == nil:
			records = append(records, r)
		case !errors.Is(err, ErrNotFound):
			return nil, err
		}
	}
	return records, nil
}

// Commit atomically applies updates that were derived from base, or returns ErrConflict. It deletes the bundles of removed incidents.
func (s *Store) Commit(tenant string, base View, updates []lifecycle.Update) error {
	return s.commit(tenant, base, updates, nil)
}

// commit also replaces the checkpoint of the tenant, unless that is nil.
func (s *Store) commit(tenant string, base View, updates []lifecycle.Update, checkpoint []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.views[tenant].conflicts(base) {
		return ErrConflict
	}

	rows := map[string]*diagnosisv1.IncidentRecord{}
	for _, u := range updates {
		rows[u.ID()] = u.New
		if u.New == nil {
			if err := s.bundles.remove(tenant, u.ID()); err != nil {
				return err
			}
		}
	}
	return s.writeWith(tenant, rows, checkpoint)
}

// Edit applies edit to an incident and stores the result with its messages, unless edit fails.
func (s *Store) Edit(tenant, id string, now time.Time, edit func(*diagnosisv1.IncidentRecord) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	r, err := s.Get(tenant, id)
	if err != nil {
		return err
	}

	stated := r.GetIncident().GetFeedback().GetServiceId()
	if err := edit(r); err != nil {
		return err
	}

	// The team follows a corrected cause.
	if r.GetIncident().GetFeedback().GetServiceId() != stated && report.IsOpen(r.GetIncident()) {
		r.Grade = grade.Of(r, s.rulesOf(tenant))
	}

	policy, err := s.Policy(tenant, s.views[tenant], now)
	if err != nil {
		return err
	}

	policy.DispatchEdit(r)

	v := s.views[tenant]
	v.Edits++
	s.views[tenant] = v
	return s.write(tenant, map[string]*diagnosisv1.IncidentRecord{id: r})
}

// Policy returns the policy for the messages of a tenant.
func (s *Store) Policy(tenant string, view View, now time.Time) (lifecycle.Policy, error) {
	mutes, err := s.Mutes(tenant)
	return lifecycle.Policy{Precedents: view.Precedents(), Mutes: mutes, Now: now}, err
}

// Redact deletes the bundles and alerts of a tenant and the parts of its incidents and opinions that quote telemetry.
func (s *Store) Redact(tenant string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	v, known := s.views[tenant]
	if !known && len(s.views) >= maxTenants {
		return nil
	}
	v.Redactions++
	s.views[tenant] = v
	for page := range slices.Chunk(v.Entries, pageSize) {
		rows := map[string]*diagnosisv1.IncidentRecord{}
		for _, e := range page {
			r, err := s.Get(tenant, e.ID)
			if err != nil {
				return err
			}
			report.Redact(r.GetIncident())
			report.RedactGroup(r.GetGroup())

			if marked := r.GetAtDisposition(); marked != nil {
				report.Redact(marked.GetIncident())
			}

			rows[e.ID] = r
		}
		if err := s.write(tenant, rows); err != nil {
			return err
		}
	}
	return errors.Join(s.bundles.clear(tenant), s.alerts.clear(tenant), s.redactOpinions(tenant))
}

// write stores rows and updates the index. A nil record deletes its row. The caller holds s.mu.
func (s *Store) write(tenant string, rows map[string]*diagnosisv1.IncidentRecord) error {
	return s.writeWith(tenant, rows, nil)
}

// writeWith is like write, and replaces the checkpoint of the tenant in the same transaction, unless that is nil.
func (s *Store) writeWith(tenant string, rows map[string]*diagnosisv1.IncidentRecord, checkpoint []byte) error {
	if err := s.incidents.Commit(tenant, rows, checkpoint); err != nil {
		return fmt.Errorf("store incidents: %w", err)
	}
	if len(rows) == 0 {
		return nil
	}

	v := s.views[tenant].With(rows)
	v.Revision++

	for id := range rows {
		s.onChange(tenant, id)
	}

	var err error
	for ; len(v.Entries) > s.limit; v.Entries = v.Entries[1:] { // the table has evicted these rows
		err = errors.Join(err, s.bundles.remove(tenant, v.Entries[0].ID))
	}

	s.views[tenant] = v
	return err
}

// revise increases the revision of a tenant that has incidents. The caller holds s.mu.
func (s *Store) revise(tenant string) {
	if v, ok := s.views[tenant]; ok {
		v.Revision++
		s.views[tenant] = v
	}
}
