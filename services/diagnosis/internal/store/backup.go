package store

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/table"
	backupv1 "github.com/triflow/triflow/proto/gen/triflow/backup/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func (s *Store) backupSet() table.BackupSet {
	return table.BackupSet{"incidents": s.incidents, "changes": s.changes, "mutes": s.mutes, "rules": s.rules, "links": s.links, "opinions": s.opinions}
}

// Export returns the incidents, changes, mutes, rules, links and opinions of all tenants, without bundles and checkpoints.
func (s *Store) Export() ([]*backupv1.Table, error) { return s.backupSet().Export() }

// Restore stores the result of Export. It replaces incidents with the same ID and keeps all others.
func (s *Store) Restore(tables []*backupv1.Table) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	err := s.backupSet().Restore(tables, func(row proto.Message) {
		if r, ok := row.(*diagnosisv1.IncidentRecord); ok {
			r.Incident.Restored = true
		}
	})
	err = errors.Join(err, s.loadViews())

	for name, view := range s.views {
		for _, e := range view.Entries {
			s.onChange(name, e.ID)
		}
	}
	return err
}
