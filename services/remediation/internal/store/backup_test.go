package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	backupv1 "github.com/triflow/triflow/proto/gen/triflow/backup/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

func openForBackup(t *testing.T, dir string) *Store {
	s, err := Open(nil, dir, time.Now, func(*remediationv1.Remediation, *remediationv1.AuditEntry) {})
	require.NoError(t, err)
	return s
}

// createPlan creates a plan of the tenant acme and moves it through states.
func createPlan(t *testing.T, s *Store, id string, states ...remediationv1.RemediationState) {
	_, err := s.Create(&remediationv1.Remediation{Tenant: "acme", Id: id, State: plan.Planned}, "")
	require.NoError(t, err)

	for _, state := range states {
		_, err := s.Update("acme", id, func(p *remediationv1.Remediation) (Event, error) {
			if p.State = state; state == plan.Executing {
				p.StartTime = timestamppb.Now()
			}
			return Event{}, nil
		})
		require.NoError(t, err)
	}
}

func TestRestoreEndsUnfinishedPlans(t *testing.T) {
	source := openForBackup(t, t.TempDir())
	defer source.Close()
	createPlan(t, source, "approved", plan.Approved)
	createPlan(t, source, "executing", plan.Approved, plan.Executing)
	createPlan(t, source, "rejected", plan.Rejected)
	tables, err := source.Export()
	require.NoError(t, err)

	dir := t.TempDir()
	s := openForBackup(t, dir)

	var announced []string

	s.onChange = func(p *remediationv1.Remediation, _ *remediationv1.AuditEntry) {
		announced = append(announced, p.GetId())
	}
	require.NoError(t, s.Restore(tables, "ann", "backup 1"))
	require.Subset(t, announced, []string{"approved", "executing", "rejected"})
	require.NoError(t, s.Close())
	s = openForBackup(t, dir)
	defer s.Close()
	require.NoError(t, s.Restore(tables, "ann", "backup 1"), "an interrupted restore can be repeated")
	require.ErrorIs(t, s.Restore(tables, "ann", "backup 2"), ErrNotEmpty)

	require.True(t, s.StopSwitch().GetStopped())
	require.NoError(t, s.CheckWritable("acme"))
	require.NoError(t, s.CheckWritable(tenant.Default))
	require.Equal(t, plan.Void, s.Get("acme", "approved").GetState())
	require.Equal(t, plan.Inconclusive, s.Get("acme", "executing").GetState())
	require.Equal(t, plan.Rejected, s.Get("acme", "rejected").GetState())
	log, _, err := s.Audit("acme", "", 100)
	require.NoError(t, err)
	require.Len(t, log.GetEntries(), 8)
	require.Equal(t, "restored", log.GetEntries()[0].GetEvent())
}

func TestRestoreRefusesAnyAuditLog(t *testing.T) {
	for name, write := range map[string]func(*Store){
		"plan": func(s *Store) { createPlan(t, s, "a") },
		"stop switch": func(s *Store) {
			_, err := s.SetStopSwitch(&remediationv1.StopSwitch{})
			require.NoError(t, err)
		},
	} {
		s := openForBackup(t, t.TempDir())
		write(s)
		require.ErrorIs(t, s.Restore(nil, "ann", "backup"), ErrNotEmpty, name)
		require.False(t, s.StopSwitch().GetStopped(), name)
		require.NoError(t, s.Close())
	}
}

func TestRestoreRefusesUnknownTable(t *testing.T) {
	s := openForBackup(t, t.TempDir())
	defer s.Close()
	require.ErrorContains(t, s.Restore([]*backupv1.Table{{Name: "later"}}, "ann", "backup"), "unknown table later")
}
