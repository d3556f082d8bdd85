package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/harness/testbed"
)

// revertFunc undoes an action that succeeded.
type revertFunc func() error

type action struct {
	apply   func(*runner, context.Context, *Step) (revertFunc, error)
	targets []string
}

func actions() map[string]action {
	services := []string{testbed.Storefront, testbed.Catalog, testbed.Orders, testbed.Payments}
	postgres, redis := []string{testbed.PostgreSQL}, []string{testbed.Redis}
	return map[string]action{
		"set":         {(*runner).set, services},
		"kill":        {(*runner).kill, services},
		"pause":       {(*runner).pause, services},
		"delay":       {(*runner).delay, services},
		"deploy":      {(*runner).deploy, services},
		"scale":       {(*runner).scale, services},
		"traffic":     {(*runner).traffic, services},
		"retry-storm": {(*runner).retryStorm, services},
		"kill-store":  {(*runner).killRedis, redis},
		"pause-store": {(*runner).pauseRedis, redis},
		"lock":        {(*runner).lock, postgres},
		"slow-select": {(*runner).slowSelect, postgres},
		"slow-insert": {(*runner).slowInsert, postgres},
	}
}

func (r *runner) set(ctx context.Context, s *Step) (revertFunc, error) {
	replicas := r.replicas(s)
	revert := func() error { return configure(replicas, r.session.Settings[s.Service]) }
	if s.Settings.LeakObjects > 0 { // only a restart frees the memory
		revert = r.restore(ctx, replicas, s.Service, replicas[0].Version)
	}
	return revert, configure(replicas, r.settings(s))
}

func (r *runner) kill(ctx context.Context, s *Step) (_ revertFunc, err error) {
	replicas := r.replicas(s)
	for _, p := range replicas {
		p.Pin()
		err = errors.Join(err, p.Kill())
	}
	return r.restore(ctx, replicas, s.Service, replicas[0].Version), err
}

func (r *runner) pause(_ context.Context, s *Step) (revertFunc, error) {
	var pids []int
	for _, p := range r.replicas(s) {
		pids = append(pids, p.PID())
	}
	return suspend(pids...)
}

func suspend(pids ...int) (revertFunc, error) {
	send := func(signal syscall.Signal) (err error) {
		for _, pid := range pids {
			err = errors.Join(err, syscall.Kill(pid, signal))
		}
		return err
	}
	return func() error { return send(syscall.SIGCONT) }, send(syscall.SIGSTOP)
}

func (r *runner) delay(_ context.Context, s *Step) (revertFunc, error) {
	balancer := r.tb.Services[s.Service]
	balancer.SetDelay(s.Delay.duration())
	return func() error { balancer.SetDelay(0); return nil }, nil
}

func (r *runner) deploy(ctx context.Context, s *Step) (revertFunc, error) {
	old := r.replicas(s)
	env := append([]string{r.settings(s).Env()}, s.Env...)
	started, err := r.replace(ctx, old, s.Service, cmp.Or(s.Version, old[0].Version), env...)
	return r.restore(ctx, started, s.Service, old[0].Version), err
}

func (r *runner) scale(ctx context.Context, s *Step) (revertFunc, error) {
	_, err := r.startReplica(ctx, s.Service, r.replicas(s)[0].Version)
	return func() error { r.stopReplica(ctx, r.replicas(s)[0]); return nil }, err
}

func (r *runner) traffic(_ context.Context, s *Step) (revertFunc, error) {
	r.factor.Store(&s.Factor)
	return func() error { r.factor.Store(nil); return nil }, nil
}

// retryStorm enables retries and briefly pauses the callee. If the retried load exceeds the callee's
// capacity, the failure persists after the pause.
func (r *runner) retryStorm(ctx context.Context, s *Step) (revertFunc, error) {
	revert, err := r.set(ctx, s)
	if err != nil {
		return nil, err
	}

	resume, err := r.pause(ctx, &Step{Service: s.Callee})
	return revert, errors.Join(err, program.Sleep(ctx, s.Delay.duration()), resume())
}

func (r *runner) killRedis(ctx context.Context, _ *Step) (revertFunc, error) {
	return func() error {
		r.processMu.Lock()
		defer r.processMu.Unlock()
		return r.tb.RestartRedis(ctx)
	}, r.store(testbed.Redis).Kill()
}

func (r *runner) pauseRedis(context.Context, *Step) (revertFunc, error) {
	return suspend(r.store(testbed.Redis).PID())
}

func (r *runner) lock(ctx context.Context, s *Step) (revertFunc, error) {
	tx, err := r.tb.DB.BeginTx(ctx, nil) // rolled back at the latest when the session ends
	if err != nil {
		return nil, err
	}

	_, err = tx.ExecContext(ctx, "LOCK TABLE "+s.Table)
	return tx.Rollback, err
}

// slowSelect replaces a table with a slow view, so that the text of the queries does not change.
func (r *runner) slowSelect(ctx context.Context, s *Step) (revertFunc, error) {
	const apply = `ALTER TABLE %[1]s RENAME TO %[1]s_data;
		CREATE VIEW %[1]s AS SELECT * FROM %[1]s_data WHERE (SELECT pg_sleep(%[2]f * (0.75 + random() / 2))::text) = ''`
	const revert = `DROP VIEW %[1]s; ALTER TABLE %[1]s_data RENAME TO %[1]s`
	return r.alter(ctx, fmt.Sprintf(apply, s.Table, s.Delay), fmt.Sprintf(revert, s.Table))
}

func (r *runner) slowInsert(ctx context.Context, s *Step) (revertFunc, error) {
	const apply = `CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_sleep(%f * (0.75 + random() / 2)); RETURN NEW; END';
		CREATE TRIGGER audit BEFORE INSERT ON %s FOR EACH ROW EXECUTE FUNCTION audit()`
	return r.alter(ctx, fmt.Sprintf(apply, s.Delay, s.Table), "DROP FUNCTION audit CASCADE")
}

func (r *runner) alter(ctx context.Context, apply, revert string) (revertFunc, error) {
	_, err := r.tb.DB.ExecContext(ctx, apply)
	return func() error {
		_, err := r.tb.DB.ExecContext(ctx, revert)
		return err
	}, err
}
