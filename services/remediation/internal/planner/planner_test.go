package planner

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

func TestPendingLimit(t *testing.T) {
	s, err := store.Open(nil, t.TempDir(), time.Now, func(*remediationv1.Remediation, *remediationv1.AuditEntry) {})
	require.NoError(t, err)
	defer s.Close()

	pl := New(Config{}, Deps{Store: s})
	create := func(tenant, id string, v *remediationv1.Verification) error {
		_, err := pl.create(&remediationv1.Remediation{Tenant: tenant, Id: id, State: plan.Planned, Verification: v}, nil)
		return err
	}
	require.NoError(t, create("acme", "evidence", nil))

	for i := range maxPending {
		require.NoError(t, create("acme", strconv.Itoa(i), &remediationv1.Verification{}))
	}
	require.ErrorContains(t, create("acme", "b", &remediationv1.Verification{}), "limit of 20 unfinished plans")
	require.NoError(t, create("globex", "c", &remediationv1.Verification{}))
}

func TestEditDuringARunOnItsObjectIsFromThePlan(t *testing.T) {
	start := time.Unix(3600, 0)

	run := &remediationv1.Remediation{
		State: plan.Recovered, StartTime: timestamppb.New(start), UpdateTime: timestamppb.New(start.Add(time.Minute)),
		Steps: []*remediationv1.Step{{Target: &remediationv1.Target{Kind: "Deployment", Namespace: "shop", Name: "cart"}}},
	}

	edit := func(name string, afterStart time.Duration) *diagnosisv1.Change {
		return &diagnosisv1.Change{
			Time:   timestamppb.New(start.Add(afterStart)),
			Object: &diagnosisv1.KubernetesObject{Kind: "Deployment", Namespace: "shop", Name: name},
		}
	}

	require.True(t, hasMade(run, edit("cart", time.Second)))
	require.False(t, hasMade(run, edit("ads", time.Second)), "another object")
	require.False(t, hasMade(run, edit("cart", -time.Minute)), "before the run")
	require.False(t, hasMade(run, edit("cart", 2*time.Minute)), "after the run")

	run.StartTime = nil
	require.False(t, hasMade(run, edit("cart", time.Second)), "a plan that has not run")
}
