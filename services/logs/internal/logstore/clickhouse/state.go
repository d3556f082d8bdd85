package clickhouse

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/services/logs/internal/lineage"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Kinds of rows in stateTable, with their names and JSON values.
const (
	kindEpoch    = "epoch"    // no name or value; the version is the epoch
	kindPosition = "position" // sender; no value; the version is the position
	kindOwner    = "owner"    // see ownerKey; no value; the replica that wrote the row is the owner
	kindSequence = "sequence" // replica; no value; the version counts the changes to the state that it owns
	kindLedger   = "ledger"   // replica; logstore.Ledger
	kindLocal    = "local"    // replica; the local part of its last logstore.Commit
	kindService  = "service"  // service ID; logstore.Activity.Delay; written by each commit of the service
	kindHistory  = "history"  // service ID; logstore.History
	kindTemplate = "template" // service ID; templateValue, or empty if the template was removed
)

type stateRow struct {
	kind, name, template string
	version              uint64
	value                string
	// Set by insertState.
	epoch   uint64
	replica string
}

type templateValue struct {
	Template drain.Template
	Windows  []logstore.Window
}

// stateRows returns the rows that store c, other than its records.
func stateRows(c, local *logstore.Commit, replica string, version uint64) (rows []stateRow, err error) {
	add := func(kind, name, template string, value any) {
		b, encodeErr := json.Marshal(value)
		rows, err = append(rows, stateRow{kind: kind, name: name, template: template, version: version, value: string(b)}), errors.Join(err, encodeErr)
	}
	add(kindLedger, replica, "", c.Checkpoint.Ledger)
	add(kindLocal, replica, "", local)

	for sender, position := range c.Positions {
		rows = append(rows, stateRow{kind: kindPosition, name: sender, version: position})
	}

	written := map[drain.ID]bool{} // a template can be removed and recreated within one commit
	for service, templates := range c.Templates {
		add(kindService, service, "", c.Activity[service].Delay)

		for _, t := range templates {
			add(kindTemplate, service, t.ID.String(), templateValue{t, c.Activity[service].Windows[t.ID]})
			written[t.ID] = true
		}
	}

	for service, ids := range c.Removed {
		for _, id := range ids {
			if !written[id] {
				rows = append(rows, stateRow{kind: kindTemplate, name: service, template: id.String(), version: version})
			}
		}
	}

	for service, h := range c.Histories {
		add(kindHistory, service, "", h)
	}
	return rows, err
}

// insertState has no effect if an insert with the same token has been stored. token may be empty.
func (s *Store) insertState(ctx context.Context, now time.Time, rows []stateRow, token string) error {
	columns := newStateColumns()
	for _, r := range rows {
		columns.Append(s.tenant, r.kind, r.name, r.template, s.checkpoint.Epoch, r.version, s.provider.ID(), now.UnixNano(), r.value)
	}
	return unavailable("store state", s.provider.db.InsertConsistent(ctx, stateTable, columns, token))
}

// readState returns the small rows of the tenant, the templates and histories of the given services
// and optionally the local changes of this replica. One query reads a consistent snapshot.
func (s *Store) readState(ctx context.Context, services []string, withLocal bool) (rows []stateRow, err error) {
	where, args := "Kind IN (?)", []any{s.tenant, []string{kindEpoch, kindPosition, kindOwner, kindSequence, kindLedger, kindService}}
	if withLocal {
		where, args = where+" OR Kind = ? AND Name = ?", append(args, kindLocal, s.provider.ID())
	}

	switch {
	case len(services) > maxListedServices:
		where, args = where+" OR Kind IN (?, ?)", append(args, kindHistory, kindTemplate)
	case len(services) > 0:
		where, args = where+" OR Kind IN (?, ?) AND Name IN (?)", append(args, kindHistory, kindTemplate, services)
	}
	var r stateRow
	err = s.provider.query(s.provider.db.Consistent(ctx), "SELECT Kind, Name, Epoch, Version, Replica, Value FROM "+stateTable+" FINAL WHERE Tenant = ? AND ("+where+")",
		args, []any{&r.kind, &r.name, &r.epoch, &r.version, &r.replica, &r.value}, func() error {
			if r.kind != kindPosition {
				s.version = max(s.version, r.version)
			}

			rows = append(rows, r)
			return nil
		})
	return rows, err
}

// maxListedServices keeps a query within the server's size limit.
const maxListedServices = 100

// Sync implements logstore.SharedStore.
func (s *Store) Sync(ctx context.Context, want func(serviceID string) bool) (logstore.Snapshot, error) {
	if err := s.checkOpen(); err != nil {
		return logstore.Snapshot{}, err
	}
	// Positions and templates must come from the same query, so it is repeated with more services
	// until it includes all that are out of date.
	var services []string
	for {
		rows, err := s.readState(ctx, services, false)
		if err != nil {
			return logstore.Snapshot{}, err
		}
		if snapshot, err := s.updateLocal(ctx, rows); err != nil || snapshot.Stale {
			return snapshot, err
		}

		read := len(services)
		for _, r := range rows {
			if r.kind != kindService || r.epoch != s.checkpoint.Epoch {
				continue
			}

			version, known := s.known[r.name]
			needsRead := !known
			if known && version != r.version {
				needsRead = want(r.name)
			}
			if needsRead && !slices.Contains(services[:read], r.name) {
				services = append(services, r.name)
			}
		}
		if len(services) == read {
			s.loadOwners(rows)
			return s.snapshot(rows, services)
		}
	}
}

// updateLocal applies a commit or a Clear that the local store has missed.
func (s *Store) updateLocal(ctx context.Context, rows []stateRow) (logstore.Snapshot, error) {
	epoch := s.checkpoint.Epoch
	for _, r := range rows {
		switch {
		case r.kind == kindEpoch:
			epoch = r.version
		case r.kind == kindLedger && r.name == s.provider.ID():
			var ledger logstore.Ledger
			if err := r.decode(&ledger); err != nil {
				return logstore.Snapshot{}, err
			}
			if ledger.Received > s.checkpoint.Ledger.Received {
				return logstore.Snapshot{Stale: true}, s.complete(ctx, ledger)
			}
		}
	}
	if epoch == s.checkpoint.Epoch {
		return logstore.Snapshot{}, nil
	}
	if _, err := s.local.Clear(ctx); err != nil {
		return logstore.Snapshot{}, err
	}

	c := &logstore.Commit{Checkpoint: s.checkpoint}
	c.Checkpoint.Epoch = epoch
	return logstore.Snapshot{Stale: true}, s.commitLocal(ctx, c)
}

// complete commits the stored copy of the last local changes, or only the ledger if Clear has
// deleted the copy.
func (s *Store) complete(ctx context.Context, ledger logstore.Ledger) error {
	rows, err := s.readState(ctx, nil, true)
	if err != nil {
		return err
	}

	c := &logstore.Commit{Checkpoint: s.checkpoint}
	for i := range rows {
		if rows[i].kind != kindLocal {
			continue
		}

		c = new(logstore.Commit)
		if err := rows[i].decode(c); err != nil {
			return err
		}
		break
	}

	c.Checkpoint.Ledger = ledger
	return s.commitLocal(ctx, c)
}

// snapshot decodes rows, which include the templates of services.
func (s *Store) snapshot(rows []stateRow, services []string) (logstore.Snapshot, error) {
	out := logstore.Snapshot{Positions: map[string]uint64{}, Services: map[string]logstore.Service{}, Ledger: logstore.Ledger{}.Clone()}
	for _, name := range services {
		out.Services[name] = logstore.Service{
			History:  logstore.History{Lineage: map[drain.ID]lineage.Entry{}},
			Activity: logstore.Activity{Windows: map[drain.ID][]logstore.Window{}},
		}
	}

	for _, r := range rows {
		var err error
		foreign := r.replica != s.provider.ID()
		switch service, wanted := out.Services[r.name]; {
		case r.kind == kindPosition:
			out.Positions[r.name] = r.version
		case r.kind == kindLedger && foreign:
			var ledger logstore.Ledger
			err = r.decode(&ledger)
			out.Ledger.Add(ledger)
		case wanted && r.epoch == s.checkpoint.Epoch:
			err = r.addTo(&service, foreign)
			out.Services[r.name] = service
		}
		if err != nil {
			return logstore.Snapshot{}, err
		}
	}

	for _, r := range rows {
		if _, wanted := out.Services[r.name]; wanted && r.kind == kindService {
			s.known[r.name] = r.version
		}
	}
	return out, nil
}

func (r *stateRow) addTo(service *logstore.Service, foreign bool) error {
	switch {
	case r.kind == kindService:
		service.Foreign = foreign
		return r.decode(&service.Activity.Delay)
	case r.kind == kindHistory:
		return r.decode(&service.History)
	case r.kind == kindTemplate && r.value != "":
		var v templateValue
		err := r.decode(&v)
		service.Templates, service.Activity.Windows[v.Template.ID] = append(service.Templates, v.Template), v.Windows
		return err
	}
	return nil
}

func (r *stateRow) decode(value any) error {
	if err := json.Unmarshal([]byte(r.value), value); err != nil {
		return fmt.Errorf("decode %s of %q in %s: %w", r.kind, r.name, stateTable, err)
	}
	return nil
}
