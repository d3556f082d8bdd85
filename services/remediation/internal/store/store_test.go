package store

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

func TestAuditLogAfterRestart(t *testing.T) {
	dir := t.TempDir()
	var s *Store
	reopen := func() {
		if s != nil {
			require.NoError(t, s.Close())
		}
		var err error
		s, err = Open(nil, dir, time.Now, func(*remediationv1.Remediation, *remediationv1.AuditEntry) {})
		require.NoError(t, err)
	}
	setState := func(tenant string, state remediationv1.RemediationState) error {
		_, err := s.Update(tenant, "a", func(p *remediationv1.Remediation) (Event, error) { p.State = state; return Event{Detail: "\xff"}, nil })
		return err
	}
	reopen()
	defer func() { s.Close() }()

	for _, tenant := range []string{"acme", "globex"} {
		_, err := s.Create(&remediationv1.Remediation{Tenant: tenant, Id: "a", State: plan.Planned, IncidentId: "i"}, "errors rose")
		require.NoError(t, err)
		require.ErrorContains(t, setState(tenant, plan.Executing), "cannot become")
		require.NoError(t, setState(tenant, plan.Approved))
	}
	reopen() // as after a crash, the latest entries are only in the checkpoints

	trail, err := s.Trail("acme", "a")
	require.NoError(t, err)
	require.Len(t, trail, 2)
	require.Regexp(t, "incident i,.*errors rose", trail[0].GetDetail())
	require.Equal(t, "approved", trail[1].GetEvent())

	trail[0].Actor = "bob"
	require.NoError(t, s.entries.Commit("acme", map[string]*remediationv1.AuditEntry{entryID(1): trail[0]}, nil))
	reopen()

	found, err := s.StopIfDamaged(nil)
	require.NoError(t, err)
	require.Equal(t, []string{"audit log of tenant acme: hash mismatch in entry 1"}, found)
	require.True(t, s.StopSwitch().GetStopped())
	require.NoError(t, setState("globex", plan.Executing))

	modified := s.Get("globex", "a")
	modified.Node = "other"
	modified.PlanHash = plan.Hash(modified)
	require.NoError(t, s.plans.Commit("globex", map[string]*remediationv1.Remediation{"a": modified}, nil))
	reopen()
	require.ErrorContains(t, s.CheckWritable("globex"), "hash mismatch in plan a")
}

func TestEachDamageStopsRemediationOnce(t *testing.T) {
	dir := t.TempDir()
	restart := func(damage []string, use func(*Store)) {
		s, err := Open(nil, dir, time.Now, func(*remediationv1.Remediation, *remediationv1.AuditEntry) {})
		require.NoError(t, err)
		_, err = s.StopIfDamaged(damage)
		require.NoError(t, err)
		use(s)
		require.NoError(t, s.Close())
	}
	requireRunning := func(s *Store) { require.False(t, s.StopSwitch().GetStopped()) }
	resume := func(s *Store) {
		require.True(t, s.StopSwitch().GetStopped())
		require.Contains(t, s.StopSwitch().GetReason(), "damaged")
		_, err := s.SetStopSwitch(&remediationv1.StopSwitch{})
		require.NoError(t, err)
		_, err = s.Create(&remediationv1.Remediation{Tenant: tenant.Default, Id: rand.Text(), State: plan.Planned}, "")
		require.NoError(t, err)
	}
	restart(nil, requireRunning)
	restart([]string{"a"}, resume)
	restart([]string{"a"}, requireRunning)
	restart([]string{"a", "b"}, resume)

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "plans")))
	restart(nil, resume)
	restart(nil, func(s *Store) {
		requireRunning(s)
		require.Empty(t, s.damage, "the audit log continues after its last entry")
	})
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "audit")))
	restart(nil, resume)
	restart(nil, requireRunning)
}

func TestVoidPlansDoNotEvictRuns(t *testing.T) {
	var old []*remediationv1.Remediation
	for i := maxFinished; i >= 0; i-- {
		old = append(old, &remediationv1.Remediation{Id: fmt.Sprintf("c%04d", i), State: plan.Void})
	}

	old = append(old, &remediationv1.Remediation{Id: "b", State: plan.Failed, StartTime: timestamppb.Now()}, &remediationv1.Remediation{Id: "a", State: plan.Planned})
	p := &remediationv1.Remediation{Id: "d", State: plan.Planned}
	plans, rows := withPlan(old, p)
	require.Equal(t, map[string]*remediationv1.Remediation{"d": p, "c0000": nil}, rows)
	require.Len(t, plans, len(old))
}
