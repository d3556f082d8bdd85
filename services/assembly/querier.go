package assembly

import (
	"time"

	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// MaxFaults is the capacity of each replica's control-flow fault registry.
const maxFaults = 1000

// Local reads the data of this replica only. It is safe for concurrent use.
type Local struct {
	Live          *Buffer
	Store         Store
	SpanMetrics   *Recorder
	FaultRegistry *control.Board
	Clocks        *skew.Book
	Ledger        func() *assemblyv1.GetLedgerResponse
	Quality       func() *assemblyv1.ListQualityResponse
	Now           func() time.Time
}

// Querier merges the data of all replicas. Unreachable peers do not fail a read but are recorded in
// the fanout.Missing of its context. It is safe for concurrent use.
type Querier struct {
	local *Local
	peers *peers
}

// New returns a Querier. peers is nil for a single replica.
func newQuerier(local *Local, peers *peers) *Querier { return &Querier{local: local, peers: peers} }

// ClockOffsets returns the locally estimated offset of each host from reference, and the reference
// that was used. An empty or unknown reference selects a default.
func (s *Querier) ClockOffsets(reference string) (string, []skew.Clock) {
	return s.local.Clocks.Clocks(reference, s.local.Now())
}

// readScope selects the traces that a read considers.
type readScope bool

const liveAndStored, storedOnly readScope = false, true
