package decision

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// SamplingClient is the part of the sampling API that assembly uses.
type SamplingClient interface {
	Decide(ctx context.Context, in *samplingv1.DecideRequest, opts ...grpc.CallOption) (*samplingv1.DecideResponse, error)
	BatchGetDecisions(ctx context.Context, in *samplingv1.BatchGetDecisionsRequest, opts ...grpc.CallOption) (*samplingv1.BatchGetDecisionsResponse, error)
	GetPolicySet(ctx context.Context, in *samplingv1.GetPolicySetRequest, opts ...grpc.CallOption) (*samplingv1.GetPolicySetResponse, error)
	ReportTraffic(ctx context.Context, in *samplingv1.ReportTrafficRequest, opts ...grpc.CallOption) (*samplingv1.ReportTrafficResponse, error)
}

// DecidedTrace is a trace with its sampling decision.
type DecidedTrace struct {
	Trace    *livetraces.Trace
	Decision *samplingv1.Decision
	// Proposed is the local outcome if an earlier decision overrode it or kept the trace, and otherwise nil.
	Proposed *samplingv1.Decision
	// Provisional is the encoded proposal to reconcile later, or nil for a final decision.
	Provisional []byte
}

const (
	callTimeout = 5 * time.Second
	// Calls to the sampling service back off exponentially between minBackoff and MaxBackoff.
	minBackoff, MaxBackoff = 100 * time.Millisecond, 2 * time.Second
)

// Config holds the settings and dependencies of a Decider.
type Config struct {
	Node             string // identifies this process in traffic reports
	ProvisionalAfter time.Duration
	Sampling         SamplingClient
	Store            tracestore.Store
	Now              func() time.Time
	ReportFault      func(control.Fault, time.Time)
	Failures         metric.Int64Counter // failed decision calls
	// KeepOpenedBefore, if not nil, returns the time in Unix nanoseconds before which traces may lack
	// acknowledged spans. Those traces are kept unless a drop policy matches.
	KeepOpenedBefore func() int64
}

// Decider obtains sampling decisions for closed traces. It is not safe for concurrent use.
type Decider struct {
	cfg          Config
	proposers    map[string]*proposer // by tenant, at most maxTenants
	unreconciled bool                 // the store may hold provisional decisions

	lastErr     error
	outageStart time.Time
	retryAt     time.Time
	backoff     time.Duration
}

// New returns a Decider. It loads the policies on first use.
func New(cfg Config) *Decider {
	dc := &Decider{cfg: cfg, unreconciled: true, proposers: map[string]*proposer{}}
	dc.proposerOf(tenant.Default, cfg.Now()) // obtains this node's budget share before the first trace
	return dc
}

// Decide returns one decision per trace, grouped by tenant. If the sampling service fails, it returns an error until
// the outage has lasted for ProvisionalAfter, and then provisional decisions, which the caller must
// commit to the store and report with ProvisionalCommitted.
func (dc *Decider) Decide(ctx context.Context, traces []*livetraces.Trace) ([]DecidedTrace, error) {
	decided, err := dc.propose(ctx, traces)
	if err == nil {
		return decided, nil
	}

	decided, localErr := dc.decideProvisionally(ctx, dc.cfg.Now(), traces)
	if decided == nil {
		return nil, errors.Join(err, localErr)
	}
	return decided, nil
}

// ProvisionalCommitted schedules reconciliation. It must follow the commit, because reconciliation
// ends as soon as it finds no provisional decisions in the store.
func (dc *Decider) ProvisionalCommitted() { dc.unreconciled = true }

// Reconcile submits any stored provisional decisions. Err reports a failure.
func (dc *Decider) Reconcile(ctx context.Context) {
	if dc.unreconciled {
		_, _ = dc.propose(ctx, nil)
	}
}

// Err returns the error of the last decision call, or nil if it succeeded.
func (dc *Decider) Err() error { return dc.lastErr }

// propose reconciles provisional decisions, which late spans must follow, and then proposes traces.
// After a failure it returns the same error until the backoff expires.
func (dc *Decider) propose(ctx context.Context, traces []*livetraces.Trace) ([]DecidedTrace, error) {
	now := dc.cfg.Now()
	if now.Before(dc.retryAt) {
		return nil, dc.lastErr
	}
	var decided []DecidedTrace
	err := dc.reconcile(ctx)
	if err == nil && len(traces) > 0 {
		bounded, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if decided, err = dc.proposeByTenant(bounded, now, traces); err != nil {
			err = fmt.Errorf("decide %d traces: %w", len(traces), err)
		}
	}
	if err != nil {
		if dc.lastErr == nil {
			dc.outageStart = now
		}

		dc.backoff = min(max(2*dc.backoff, minBackoff), MaxBackoff)
		dc.retryAt = dc.cfg.Now().Add(dc.backoff)
		dc.cfg.Failures.Add(ctx, 1)
		dc.lastErr = err
		return nil, err
	}

	dc.backoff, dc.lastErr = 0, nil
	return decided, nil
}

// Recall reconstructs the decision on a trace from the store, for when the sampling service is
// unavailable or has expired it. It returns nil for an unknown trace.
func (dc *Decider) Recall(ctx context.Context, stored tracestore.Getter, t model.TraceKey, now time.Time) (*samplingv1.Decision, error) {
	summary, view, err := tracestore.ReadView(ctx, stored, t)
	if errors.Is(err, tracestore.ErrNotFound) {
		if dropped, err := dc.cfg.Store.Dropped(t, now); err != nil || !dropped {
			return nil, err
		}
		return &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_DROP}, nil
	}
	if err != nil {
		return nil, err
	}

	d := &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: summary.Proto.GetPolicy(), AdjustedCount: summary.Proto.GetAdjustedCount()}
	if state := view.Upstream(); state.HasThreshold {
		d.Threshold = state.Threshold.String()
	}
	return d, nil
}

// ControlVerdict converts a decision, which may be nil, for conflict detection.
func ControlVerdict(d *samplingv1.Decision) control.Verdict {
	switch d.GetVerdict() {
	case samplingv1.Verdict_VERDICT_KEEP:
		return control.Keep
	case samplingv1.Verdict_VERDICT_DROP:
		return control.Drop
	}
	return control.Undecided
}
