//go:build linux

package consensus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/metadata"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	clientsPerVoter = 3
	recoveryTimeout = 30 * time.Second // limit for recovery after the last fault
	recoveryCalls   = 5                // successful calls per client that demonstrate recovery
	pollInterval    = 50 * time.Millisecond
	batchLimit      = 4096                         // maximum trace IDs per call
	forwardedKey    = "triflow-sampling-forwarded" // prevents the voter from forwarding a request
)

// result holds the statistics of a successful run.
type result struct {
	counts
	fired    []fault
	traces   int
	recovery time.Duration // from the last fault until all clients succeed
}

func (r result) String() string {
	return fmt.Sprintf("%d completed and %d indeterminate operations on %d traces, recovered %v after the last fault",
		r.completed, r.indeterminate, r.traces, r.recovery.Round(time.Millisecond))
}

// runSeed runs the workload under a seed's faults and returns all violations. On failure it writes
// diagnostics to artifactDir.
func (c *cluster) runSeed(ctx context.Context, seed uint64, artifactDir string) (result, error) {
	r, err := c.newRun(ctx, seed)
	if err != nil {
		return result{}, err
	}

	working, stop := context.WithCancel(ctx)
	defer stop()
	var group errgroup.Group
	clients := r.startClients(working, &group, c.voters)
	out := result{}
	err = c.runSchedule(ctx, newSchedule(seed), &out)
	if err == nil {
		out.recovery, err = awaitRecovery(ctx, clients)
	}
	stop()

	err = errors.Join(err, group.Wait())
	if err == nil {
		err = c.finalReads(ctx, r)
	}

	out.counts, out.traces = r.history.counts, len(r.ledger.observed)
	return out, c.verify(r, err, artifactDir)
}

// verify joins err with the ledger's and history's violations, and saves the logs on failure.
func (c *cluster) verify(r *run, err error, artifactDir string) error {
	if err = errors.Join(err, r.ledger.err(), r.history.check(artifactDir)); err != nil {
		err = errors.Join(err, c.writeLogs(artifactDir))
	}
	return err
}

// startClients starts additional clients that run until ctx ends.
func (r *run) startClients(ctx context.Context, group *errgroup.Group, voters []*voter) []*client {
	var clients []*client
	for range clientsPerVoter {
		for _, v := range voters {
			c := newClient(r, r.clients, v)
			r.clients++
			clients = append(clients, c)
			group.Go(func() error { c.work(ctx); return nil })
		}
	}
	return clients
}

// newRun installs the initial policies of a run.
func (c *cluster) newRun(ctx context.Context, seed uint64) (*run, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()

	for {
		first, err := replacePolicies(ctx, c.voters[0], fmt.Sprintf("%d.start", seed))
		if err == nil {
			r := &run{seed: seed, history: newHistory(), ledger: newLedger(), groups: c.groups}
			r.history.define(policySet, versionModel(first))
			r.history.define(document, versionModel(version{}))
			r.ledger.recordEpoch(first.epoch)
			return r, nil
		}
		if program.Sleep(ctx, pollInterval) != nil {
			return nil, fmt.Errorf("set policies: %w", err)
		}
	}
}

// replacePolicies overwrites the current policy set.
func replacePolicies(ctx context.Context, v *voter, name string) (version, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	current, err := v.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
	if err != nil {
		return version{}, err
	}

	got, err := v.UpdatePolicySet(ctx, &samplingv1.UpdatePolicySetRequest{PolicySet: policies(name), Etag: current.GetPolicySet().GetEtag()})
	return version{name, got.GetPolicySet().GetEpoch()}, err
}

// runSchedule injects the voter and link faults concurrently.
func (c *cluster) runSchedule(ctx context.Context, s schedule, out *result) error {
	fired := make(chan fault, len(s.voters)+len(s.links))
	var both errgroup.Group
	for _, faults := range [][]fault{s.voters, s.links} {
		both.Go(func() error { return c.inject(ctx, faults, func(f fault) { fired <- f }) })
	}

	err := both.Wait()
	close(fired)

	for f := range fired {
		out.fired = append(out.fired, f)
	}
	return err
}

// awaitRecovery waits until every client has completed recoveryCalls more calls.
func awaitRecovery(ctx context.Context, clients []*client) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()

	began := time.Now()
	// Fix all targets first, so that the waits overlap instead of adding up.
	want := make([]int64, len(clients))
	for i, c := range clients {
		want[i] = c.done.Load() + recoveryCalls
	}

	for i, c := range clients {
		for c.done.Load() < want[i] {
			if program.Sleep(ctx, pollInterval) != nil {
				return 0, fmt.Errorf("client %d did not recover within %v of the last fault: %w", c.number, recoveryTimeout, *c.latest.Load())
			}
		}
	}
	return time.Since(began), nil
}

// finalReads resolves indeterminate operations, then reads every decision from each voter.
func (c *cluster) finalReads(ctx context.Context, r *run) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()

	reader := newClient(r, r.clients, c.voters[0])
	for _, last := range []func(context.Context) error{reader.updatePolicies, reader.updateDocument} { // reveals the final values to history.check
		if err := retry(ctx, last); err != nil {
			return fmt.Errorf("final update: %w", err)
		}
	}
	if err := reader.readAll(ctx, slices.Sorted(maps.Keys(r.ledger.requested))); err != nil {
		return fmt.Errorf("look up all traces: %w", err)
	}

	localCtx, known := metadata.AppendToOutgoingContext(ctx, forwardedKey, "test"), slices.Sorted(maps.Keys(r.ledger.observed))
	for _, v := range c.voters {
		reader.voter = v
		if err := reader.readAll(localCtx, known); err != nil {
			return fmt.Errorf("%s did not return all %d decisions within %v: %w", v.name, len(known), recoveryTimeout, err)
		}
	}
	return nil
}

// readAll looks up the traces in batches, with retries.
func (c *client) readAll(ctx context.Context, traces []string) error {
	for part := range slices.Chunk(traces, batchLimit) {
		if err := retry(ctx, func(ctx context.Context) error { return c.lookup(ctx, part) }); err != nil {
			return err
		}
	}
	return nil
}

// retry repeats call until it succeeds or ctx ends.
func retry(ctx context.Context, call func(context.Context) error) error {
	for {
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		err := call(limited)
		cancel()
		if err == nil || program.Sleep(ctx, pollInterval) != nil {
			return err
		}
	}
}
