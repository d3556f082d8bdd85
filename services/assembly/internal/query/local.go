package query

import (
	"context"
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/reservoir"
	"github.com/triflow/triflow/services/assembly/internal/savedledger"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// MaxFaults is the number of control-flow faults that a replica keeps per tenant.
const MaxFaults = 1000

// Local holds the store and the data of this replica. It is safe for concurrent use.
type Local struct {
	Live          *livetraces.Buffer
	Store         tracestore.Store
	Reservoir     *reservoir.Reservoir
	FaultRegistry *tenant.Map[*control.FaultRegistry]
	Clocks        *tenant.Map[*skew.Estimator]
	Ledger        func(tenant string) *assemblyv1.GetLedgerResponse
	SavedLedgers  *savedledger.Store
	Quality       func(tenant string) *assemblyv1.ListQualityResponse
	Now           func() time.Time
	// Forget discards the data that was derived from the traces of a tenant, outside of Store.
	Forget func(ctx context.Context, tenant string) error
}

// Faults returns a tenant's control-flow faults on this replica.
func (l *Local) Faults(tenant string) ([]*assemblyv1.ControlFault, error) {
	all, _, err := l.FaultRegistry.Peek(tenant).List(control.Query{Limit: MaxFaults})
	return all, err
}

// DeleteDerived deletes the data that this replica derived from the traces of a tenant.
func (l *Local) DeleteDerived(ctx context.Context, tenant string) error {
	// This is first, so that later commits do not store the faults again.
	err := l.Forget(ctx, tenant)

	return errors.Join(err, l.Store.DeleteFaults(tenant))
}
