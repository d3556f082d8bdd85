package export

import (
	"context"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/balance"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// fragment is an encoded OTLP request holding all or part of one batch.
type fragment struct {
	payload []byte
	items   int
}

// exportRequest is a list of fragments that are concatenated on the wire.
type exportRequest struct {
	tenant    string
	fragments []fragment
	items     int // total over all fragments
}

// halves splits a request of at least two fragments.
func (p exportRequest) halves() []exportRequest {
	out := []exportRequest{{tenant: p.tenant}, {tenant: p.tenant}}
	for i, frag := range p.fragments {
		half := &out[i*2/len(p.fragments)]
		half.fragments = append(half.fragments, frag)
		half.items += frag.items
	}
	return out
}

// assignment is a request and its target endpoint.
type assignment struct {
	exportRequest
	endpoint int // anyEndpoint until one is picked
}

const anyEndpoint = -1

// delivery is the state of one worker goroutine.
type delivery struct {
	x     *Exporter
	group *batchGroup
	split func(pending []exportRequest, candidates []int) []assignment
}

// runWorker delivers batch groups until ctx is done.
func (x *Exporter) runWorker(ctx context.Context) {
	d := delivery{x: x, split: assignAny}
	if x.cfg.Balance == TraceID && x.cfg.Signal == handoffv1.Signal_SIGNAL_TRACES {
		d.split = (&splitter{owners: x.owners}).split
	}

	for {
		select {
		case d.group = <-x.groups:
			if d.run(ctx) {
				for _, b := range d.group.batches {
					b.Done()
				}
			}

			d.group = nil
		case <-ctx.Done():
			return
		}
	}
}

// run retries until the whole group is accepted or rejected. It returns false if ctx is done first.
func (d *delivery) run(ctx context.Context) bool {
	pending := []exportRequest{d.group.request()}
	for n := 0; ; n++ {
		if pending = d.round(ctx, pending); len(pending) == 0 {
			return true
		}
		if ctxtime.Sleep(ctx, d.x.retryDelay(n)) != nil {
			return false
		}
	}
}

// round tries to deliver the pending requests and returns those that remain. It ends once every
// usable endpoint has failed. Splitting a rejected request does not count as a failure; it
// terminates at single batches.
func (d *delivery) round(ctx context.Context, pending []exportRequest) []exportRequest {
	var round balance.Round
	for more := true; more && len(pending) > 0 && ctx.Err() == nil; {
		candidates := d.x.candidates(&round)
		if len(candidates) == 0 {
			break
		}

		assignments := d.split(pending, candidates)
		d.x.reserve(assignments, candidates)

		pending = nil
		for _, s := range assignments {
			v := d.deliver(ctx, s)
			switch {
			case v == resultRetry:
				pending = append(pending, s.exportRequest)
				more = round.RecordFailure(s.endpoint, len(d.x.endpoints)) && more
			case v == resultSplit:
				pending = append(pending, s.halves()...)
			}
		}
	}
	return pending
}

// deliver makes one export attempt and returns its result.
func (d *delivery) deliver(ctx context.Context, s assignment) result {
	x, e := d.x, d.x.endpoints[s.endpoint]
	permit, err := e.breaker.Allow(x.deps.Now())
	if err != nil { // another worker opened the breaker or is probing
		x.release(e)
		return resultRetry
	}

	start := x.deps.Now()
	o := e.export(ctx, s.exportRequest, x.cfg.Timeout)
	latency := x.deps.Now().Sub(start)
	o.aborted = o.result == resultRetry && ctx.Err() != nil
	if o.result == resultRejected && o.contentError && len(s.fragments) > 1 {
		o.result = resultSplit
	}
	x.recordOutcome(e, permit, o, s.items)
	if !o.aborted {
		x.reportOutcome(e, o, d.group, s.items)
	}
	if o.result == resultAccepted {
		x.observeLatency(e, latency)
	}
	return o.result
}
