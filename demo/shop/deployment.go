package shop

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/demo/shop/internal/operation"
)

// maxStopping limits the removed replicas of a service that have not finished flushing telemetry.
// At the limit, further changes block.
const maxStopping = 32

// deployment runs the replicas of one service and balances its jobs among them.
type deployment struct {
	spec
	env      environment
	rand     *random
	stopping errgroup.Group

	mu       sync.Mutex // guards the fields below
	replicas []*replica // oldest first
	next     int
}

// newDeployment returns a deployment without replicas. The caller must call close.
func newDeployment(sp spec, env environment) *deployment {
	d := &deployment{spec: sp, env: env, rand: newRandom(env.seed, sp.name)}
	d.stopping.SetLimit(maxStopping)
	return d
}

// update starts and stops replicas without interrupting jobs. Calls must not overlap.
func (d *deployment) update(from, to operation.State) error {
	keep := min(from.Replicas, to.Replicas)
	if to.Replaces(from) {
		keep = 0
	}
	var started []*replica
	for range to.Replicas - keep {
		r, err := newReplica(d.spec, to.Version, d.rand, d.env)
		if err != nil {
			d.stop(started)
			return err
		}

		started = append(started, r)
	}
	d.stop(d.replace(keep, started))
	return nil
}

// replace keeps the oldest keep replicas, appends started and returns the removed replicas.
func (d *deployment) replace(keep int, started []*replica) []*replica {
	d.mu.Lock()
	defer d.mu.Unlock()

	removed := d.replicas[keep:]
	d.replicas = slices.Concat(d.replicas[:keep], started)
	return removed
}

func (d *deployment) stop(replicas []*replica) {
	for _, r := range replicas {
		d.stopping.Go(func() error {
			r.jobs.Wait()
			return r.shutdown(context.Background())
		})
	}
}

// close stops all replicas and waits until they have flushed their telemetry.
func (d *deployment) close() error {
	d.stop(d.replace(0, nil))
	return d.stopping.Wait()
}

// dispatch runs a job on the next replica in round-robin order. After close, it drops the job.
func (d *deployment) dispatch(run func(*replica)) {
	d.mu.Lock()
	if len(d.replicas) == 0 {
		d.mu.Unlock()
		return
	}

	d.next = (d.next + 1) % len(d.replicas)
	r := d.replicas[d.next]
	r.jobs.Add(1)
	d.mu.Unlock()

	defer r.jobs.Done()
	run(r)
}

// handler serves the requests of the service. Jobs are canceled only by abortCtx, which models a
// server that keeps working after its client disconnects.
func (d *deployment) handler(abortCtx context.Context) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithCancel(context.WithoutCancel(req.Context()))
		defer cancel()
		defer context.AfterFunc(abortCtx, cancel)()
		d.dispatch(func(r *replica) { r.handler.ServeHTTP(w, req.WithContext(ctx)) })
	})
}
