package ingestion

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/triflow/triflow/services/ingestion/internal/admit"
	"github.com/triflow/triflow/services/ingestion/internal/quota"
)

// sharer keeps the gate at its share of what tenants may send to all ingestions together. One goroutine uses it.
type sharer struct {
	gate      *admit.Gate
	quota     *quota.Divider
	log       *slog.Logger
	now       func() time.Time
	last      time.Time // turn
	processes int       // when Redis answered last
	alone     bool      // Redis did not answer
}

func newSharer(deps Deps, gate *admit.Gate) *sharer {
	life := fmt.Sprintf("%x", uint64(deps.Rand()*(1<<53))) // names this process, and no earlier one
	return &sharer{gate: gate, quota: quota.New(deps.Redis, life), log: deps.Log, now: deps.Now, last: deps.Now(), processes: 1}
}

// run takes turns until ctx ends.
func (s *sharer) run(ctx context.Context) error {
	tick := time.NewTicker(admit.Turn)
	defer tick.Stop()
	for {
		err := s.turn(ctx)
		switch alone := err != nil && ctx.Err() == nil; {
		case alone && !s.alone:
			s.log.Warn("each ingestion limits tenants by its last share while Redis is away", "error", err)
			s.alone = true
		case err == nil && s.alone:
			s.log.Info("all ingestions limit tenants together again")
			s.alone = false
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// turn claims a share of each allowance. Without an answer the shares stay, and are an even part at least: who had little
// could not get more otherwise.
func (s *sharer) turn(ctx context.Context) error {
	now := s.now()
	passed := max(now.Sub(s.last), admit.Turn).Seconds()
	s.last = now
	allowances := s.gate.Claims(now)
	claims := make([]quota.Claim, len(allowances))
	for i, a := range allowances {
		claims[i] = quota.Claim{Name: a.Tenant + "/" + a.Of, Rate: a.Rate, Asked: a.Asked() / passed}
	}
	shares, processes, err := s.quota.Divide(ctx, claims)
	if err != nil {
		for _, a := range allowances {
			a.Grant(now, max(a.Share(), a.Rate/float64(s.processes)))
		}
		return err
	}
	for i, a := range allowances {
		a.Grant(now, shares[i])
	}
	s.processes = processes
	s.gate.Divide(now, processes)
	return nil
}
