package planner

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
