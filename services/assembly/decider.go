package assembly

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/id"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

const (
	callTimeout = 5 * time.Second
	// Calls to the sampling service back off exponentially between minBackoff and MaxBackoff.
	askPause, askPauseMax = 100 * time.Millisecond, 2 * time.Second
)

// Config holds the settings and dependencies of a Decider.
type deciderConfig struct {
	Node             string // identifies this process in traffic reports
	ProvisionalAfter time.Duration
	Sampling         decider
	Store            Store
	Now              func() time.Time
	ReportFault      func(*control.Fault, time.Time)
	Failures         metric.Int64Counter // failed decision calls
}

// Decider obtains sampling decisions for closed traces. It is not safe for concurrent use.
type Decider struct {
	cfg          deciderConfig
	proposer     proposer
	unreconciled bool // the store may hold provisional decisions

	lastErr     error
	outageStart time.Time
	retryAt     time.Time
	backoff     time.Duration
}

// New returns a Decider. It loads the policies on first use.
func newDecider(cfg deciderConfig) *Decider {
	return &Decider{cfg: cfg, unreconciled: true, proposer: proposer{
		sampling:  cfg.Sampling,
		decisions: make(map[finding]uint32),
		led:       make(map[id.Trace]*samplingv1.Decision),
		report:    report{since: cfg.Now(), roots: make(map[string]*samplingv1.RootTraffic)},
	}}
}

// Decide returns one decision per trace. If the sampling service fails, it returns an error until
// the outage has lasted for ProvisionalAfter, and then provisional decisions, which the caller must
// commit to the store.
func (s *Decider) Decide(ctx context.Context, traces []*trace) ([]ruling, error) {
	decided, err := s.ask(ctx, traces)
	if err == nil {
		return decided, nil
	}
	decided, localErr := s.alone(s.cfg.Now(), traces)
	if decided == nil {
		return nil, errors.Join(err, localErr)
	}
	return decided, nil
}

// Reconcile submits any stored provisional decisions. Err reports a failure.
func (s *Decider) Reconcile(ctx context.Context) {
	if s.unreconciled {
		_, _ = s.ask(ctx, nil)
	}
}

// Err returns the error of the last decision call, or nil if it succeeded.
func (s *Decider) Err() error { return s.lastErr }

// ReportTraffic sends the traffic report if it is due.
func (s *Decider) ReportTraffic(ctx context.Context) error {
	return s.proposer.report.send(ctx, s.cfg.Now(), s.cfg.Node, &s.proposer)
}
