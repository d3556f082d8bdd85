package remediation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// executionGrace is how long after its expiry an approved plan may still start a step.
const executionGrace = 10 * time.Minute

// execute runs approved and interrupted plans sequentially in ID order until ctx is canceled.
func (s *Service) execute(ctx context.Context) {
	for {
		for _, p := range s.all() {
			if p.GetState() != plan.Approved && p.GetState() != plan.Running {
				continue
			}
			if err := s.run(ctx, p); err != nil && ctx.Err() == nil {
				s.deps.Log.Error("plan execution interrupted", "remediation", p.GetId(), "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		}
	}
}

// run executes a plan's remaining steps. A failed step marks the plan FAILED and is not an error;
// errors come from storage or cancellation.
func (s *Service) run(ctx context.Context, p *remediationv1.Remediation) error {
	for i := range p.GetSteps() {
		if step := p.GetSteps()[i]; step.GetResult() == "" && step.GetError() == "" {
			var err error
			if p, err = s.step(ctx, p, i); err != nil {
				return err
			}
		}
		if message := p.GetSteps()[i].GetError(); message != "" {
			_, err := s.record(p.GetId(), event{name: "failed", actor: systemActor, detail: fmt.Sprintf("step %d: %s", i+1, message)})
			return err
		}
	}
	_, err := s.record(p.GetId(), event{name: "succeeded", actor: systemActor, detail: fmt.Sprintf("%d steps completed", len(p.GetSteps()))})
	return err
}

// step records the start of step i, executes it and records the outcome. If ctx is canceled, the
// step stays unfinished and is repeated after a restart.
func (s *Service) step(ctx context.Context, p *remediationv1.Remediation, i int) (*remediationv1.Remediation, error) {
	step := p.GetSteps()[i]
	p, err := s.record(p.GetId(), event{name: "step_started", actor: systemActor, detail: fmt.Sprintf("step %d: %s", i+1, step.GetDryRun())})
	if err != nil {
		return nil, err
	}
	result, failure := s.runAction(ctx, call{plan: p, index: i})
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	outcome := event{name: "step_succeeded", actor: systemActor, detail: fmt.Sprintf("step %d: %s", i+1, result)}
	outcome.change = func(next *remediationv1.Remediation) { next.Steps[i].Result = sanitizeText(result, maxDetail) }
	if failure != nil {
		outcome.name, outcome.detail = "step_failed", fmt.Sprintf("step %d: %v", i+1, failure)
		outcome.change = func(next *remediationv1.Remediation) { next.Steps[i].Error = sanitizeText(failure.Error(), maxDetail) }
	}
	s.metrics.steps.Add(ctx, 1, metric.WithAttributes(
		attribute.String("kind", step.GetKind().String()), attribute.String("event", outcome.name)))
	return s.record(p.GetId(), outcome)
}

// runAction runs a step's action under a lease and the step timeout, unless the approval has
// expired.
func (s *Service) runAction(ctx context.Context, c call) (string, error) {
	if s.deps.Now().After(c.plan.GetExpireTime().AsTime().Add(executionGrace)) {
		return "", errors.New("approval expired before this step started")
	}
	ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, c.plan.GetTenant()), s.cfg.StepTimeout)
	defer cancel()
	if err := s.acquireLease(ctx, c.plan); err != nil {
		return "", err
	}
	return s.actions[c.plan.GetSteps()[c.index].GetKind()].Do(ctx, c)
}
