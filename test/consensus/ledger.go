package consensus

import (
	"errors"
	"fmt"
	"sync"
)

// maxViolations limits the number of reported violations.
const maxViolations = 10

// ledger records acknowledged results and detects contradictions. It is safe for concurrent use.
type ledger struct {
	mu         sync.Mutex // guards the fields below
	requested  map[string]bool
	observed   map[string]int64 // when a decision was first observed
	decisions  map[string]decision
	upgrades   map[string]decision // keeps that replaced a drop
	epochs     map[uint64]string   // policy set name by epoch
	newest     uint64              // highest acknowledged epoch
	lease      leaseGrant
	violations []error
}

func newLedger() *ledger {
	return &ledger{requested: map[string]bool{}, observed: map[string]int64{}, decisions: map[string]decision{}, upgrades: map[string]decision{}, epochs: map[uint64]string{}}
}

func (l *ledger) recordRequest(traces []string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, t := range traces {
		l.requested[t] = true
	}
}

// recordObserved records when a client first saw that a trace is decided.
func (l *ledger) recordObserved(trace string, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.observed[trace]; !known {
		l.observed[trace] = now
	}
}

// recordDecision checks that d matches earlier responses. Only a drop may also have an upgrade.
func (l *ledger) recordDecision(trace string, d decision) {
	l.mu.Lock()
	defer l.mu.Unlock()

	decisions := l.decisions
	if d.upgraded {
		decisions = l.upgrades
	}
	if before, known := decisions[trace]; known && before != d {
		l.violationf("trace %s is decided twice: %s; and %s", trace, describe(before), describe(d))
	}

	decisions[trace] = d
	if first, up := l.decisions[trace], l.upgrades[trace]; first != (decision{}) && up != (decision{}) && !first.drop {
		l.violationf("trace %s was kept and then upgraded: %s; and %s", trace, describe(first), describe(up))
	}
}

// recordUndecided checks that no decision was observed before the request was sent.
func (l *ledger) recordUndecided(trace string, sentAt int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, known := l.observed[trace]; known && at < sentAt {
		l.violationf("trace %s is lost: %s", trace, describe(l.decisions[trace]))
	}
}

// recordPolicySet checks that each epoch has only one policy set.
func (l *ledger) recordPolicySet(epoch uint64, set string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before, known := l.epochs[epoch]; known && before != set {
		l.violationf("epoch %d has two policy sets: %s and %s", epoch, before, set)
	}

	l.epochs[epoch] = set
}

func (l *ledger) recordEpoch(epoch uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.newest = max(l.newest, epoch)
}

// activeEpoch returns the highest acknowledged epoch.
func (l *ledger) activeEpoch() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.newest
}

func (l *ledger) recordViolation(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.violationf("%w", err)
}

func (l *ledger) violationf(format string, args ...any) {
	if len(l.violations) < maxViolations {
		l.violations = append(l.violations, fmt.Errorf(format, args...))
	}
}

// err returns the recorded violations, or nil.
func (l *ledger) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.violations...)
}
