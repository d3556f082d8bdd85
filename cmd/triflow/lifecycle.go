package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
)

// stage orders shutdown. Sources of work stop first, and their dependencies afterwards.
type stage int

const (
	stageFrontend  stage = iota // demo shop, gateway, gRPC server
	stageIngestion              // ingestion
	stageWorkers                // assembly, logs, diagnosis, remediation
	stageAnomaly                // receives metrics from the workers
	stageSampling               // makes decisions for assembly
	stageAdmin                  // admin server, change feeds
	numStages
)

// component is a long-running task. When its context is canceled, run finishes pending work and
// returns.
type component struct {
	stage stage
	name  string
	run   func(context.Context) error
	ready func() error // nil means always ready
}

func (p *process) add(s stage, name string, run func(context.Context) error, ready func() error) {
	p.components = append(p.components, component{stage: s, name: name, run: run, ready: ready})
}

const readyPollInterval = 20 * time.Millisecond

// run starts all components and calls started once they are ready. When ctx is canceled or a
// component fails, it stops them one stage at a time, waiting for each stage to finish.
func (p *process) run(ctx context.Context, started func(context.Context)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var groups [numStages]sync.WaitGroup
	var cancels [numStages]context.CancelFunc

	errs := make([]error, len(p.components))
	for s := range numStages {
		var stageCtx context.Context
		stageCtx, cancels[s] = context.WithCancel(context.WithoutCancel(ctx))
		for i, c := range p.components {
			if c.stage != s {
				continue
			}
			groups[s].Go(func() {
				err := c.run(stageCtx)
				if err == nil && stageCtx.Err() == nil {
					err = errors.New("exited unexpectedly")
				}
				if err != nil {
					errs[i] = fmt.Errorf("%s: %w", c.name, err)
				}
				cancel()
			})
		}
	}

	for range ctxtime.TicksFromNow(ctx, readyPollInterval) {
		if p.ready() == nil {
			started(ctx)
			break
		}
	}
	<-ctx.Done()
	p.log.Info("shutting down")

	start := time.Now()

	for s := range numStages {
		cancels[s]()
		if err := p.waitUnlessDiskFull(&groups[s]); err != nil {
			return err
		}
	}
	p.log.Info("shutdown complete", "duration", time.Since(start).Round(time.Millisecond))
	return errors.Join(errs...)
}
