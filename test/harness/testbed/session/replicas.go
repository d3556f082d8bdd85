package session

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/harness/testbed"
)

// drainTime lets a replica finish its requests and export their spans.
const drainTime = 8 * time.Second

// replicas returns the ready replicas that a step applies to, oldest first.
func (r *runner) replicas(s *Step) []*testbed.Replica {
	ready := slices.DeleteFunc(r.tb.Services[s.Service].Replicas(), func(p *testbed.Replica) bool { return !p.Ready() })
	if s.One {
		return ready[:1]
	}
	return ready
}

// settings returns the healthy settings of the step's service with the step's overrides.
func (r *runner) settings(s *Step) testbed.Settings {
	merged := r.session.Settings[s.Service]
	overrides, _ := json.Marshal(s.Settings) // omits zero fields; cannot fail for parsed values
	_ = json.Unmarshal(overrides, &merged)
	return merged
}

func configure(replicas []*testbed.Replica, settings testbed.Settings) (err error) {
	for _, p := range replicas {
		err = errors.Join(err, p.Configure(settings))
	}
	return err
}

// startReplica starts a replica with the healthy settings, unless env overrides them.
func (r *runner) startReplica(ctx context.Context, service, version string, env ...string) (*testbed.Replica, error) {
	r.processMu.Lock()
	defer r.processMu.Unlock()

	env = append([]string{r.session.Settings[service].Env()}, env...)
	if err := r.tb.StartReplica(ctx, service, version, env...); err != nil {
		return nil, err
	}

	all := r.tb.Services[service].Replicas()
	return all[len(all)-1], nil
}

// stopReplica drains a replica and kills it after drainTime. It does not block.
func (r *runner) stopReplica(ctx context.Context, p *testbed.Replica) {
	p.Drain()
	r.group.Go(func() error { return errors.Join(program.Sleep(ctx, drainTime), p.Kill()) })
}

// replace performs a rolling update of the old replicas and returns the new ones.
func (r *runner) replace(ctx context.Context, old []*testbed.Replica, service, version string, env ...string) ([]*testbed.Replica, error) {
	var started []*testbed.Replica
	for _, p := range old {
		next, err := r.startReplica(ctx, service, version, env...)
		if err != nil {
			return nil, err
		}

		started = append(started, next)
		r.stopReplica(ctx, p)
	}
	return started, nil
}

// restore returns a function that replaces replicas with healthy ones of the given version.
func (r *runner) restore(ctx context.Context, replicas []*testbed.Replica, service, version string) revertFunc {
	return func() error {
		_, err := r.replace(ctx, replicas, service, version)
		return err
	}
}
