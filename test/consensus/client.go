package consensus

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	callTimeout      = time.Second          // each call uses between 10% and 100% of this
	callInterval     = 4 * time.Millisecond // delay between a client's calls
	hotTraces        = 8                    // traces that all clients contend for at a time
	requestsPerTrace = 15                   // requests before the window of hot traces advances
	oldTraceRatio    = 0.1                  // fraction of requests for earlier traces
)

// run holds the state shared by the clients of one seed.
type run struct {
	seed     uint64
	history  *history
	ledger   *ledger
	requests atomic.Int64
	clients  int // number of clients started
	groups   int // number of Raft groups
}

// trace returns the ID of the run's n-th trace.
func (r *run) trace(n int64) string { return fmt.Sprintf("%016x%016x", r.seed+1, n+1) }

// minEpoch returns the lowest epoch that may decide trace. Only the leader of group 0 is guaranteed
// to use the active epoch; the others may lag.
func (r *run) minEpoch(trace string, active uint64) uint64 {
	if n, err := strconv.ParseUint(trace[16:], 16, 64); err != nil || n%uint64(r.groups) != 0 {
		return 0
	}
	return active
}

// pick returns a trace that other clients are likely to request too.
func (r *run) pick(random *rand.Rand) string {
	n := r.requests.Add(1) / requestsPerTrace
	if n > 0 && random.Float64() < oldTraceRatio {
		return r.trace(random.Int64N(n))
	}
	return r.trace(n + random.Int64N(hotTraces))
}

type voterClient interface {
	samplingv1.SamplingServiceClient
	samplingv1.DocumentServiceClient
	samplingv1.LeaseServiceClient
}

// client sends sequential requests to one voter.
type client struct {
	*run
	number             int
	random             *rand.Rand
	voter              voterClient
	changes, proposals int                   // counters used to generate unique names
	done               atomic.Int64          // successful calls
	latest             atomic.Pointer[error] // result of the latest call
}

func newClient(r *run, number int, voter voterClient) *client {
	return &client{run: r, number: number, random: rand.New(rand.NewPCG(r.seed, uint64(number+1))), voter: voter}
}

// work sends random requests until ctx ends. A call in flight is allowed to finish.
func (c *client) work(ctx context.Context) {
	for ctx.Err() == nil {
		call, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout/time.Duration(1+c.random.IntN(10)))
		var err error
		switch roll := c.random.Float64(); {
		case roll < 0.02:
			err = c.updatePolicies(call)
		case roll < 0.04:
			err = c.updateDocument(call)
		case roll < 0.06:
			err = c.useLease(call)
		case roll < 0.35:
			err = c.lookup(call, c.traces())
		case roll < 0.65:
			err = c.decide(call)
		default:
			err = c.propose(call)
		}
		cancel()
		if errors.Is(err, errStale) {
			err = nil
		}
		if c.latest.Store(&err); err == nil {
			c.done.Add(1)
		}

		_ = program.Sleep(ctx, c.backoff(err))
	}
}

// backoff returns the delay before the next call. It records non-transient errors as violations.
func (c *client) backoff(err error) time.Duration {
	s := status.Convert(err)
	switch s.Code() {
	case codes.OK, codes.DeadlineExceeded, codes.Canceled:
		return callInterval
	case codes.Unavailable:
		for _, d := range s.Details() {
			if info, ok := d.(*errdetails.RetryInfo); ok {
				return info.GetRetryDelay().AsDuration()
			}
		}
		return callInterval // connection failure
	}
	c.ledger.recordViolation(fmt.Errorf("client %d: %w", c.number, err))
	return callInterval
}

func (c *client) name() string { return fmt.Sprintf("c%d", c.number) }

// traces returns a random set of distinct traces.
func (c *client) traces() []string {
	seen := map[string]bool{}
	var traces []string
	for range 1 + c.random.IntN(hotTraces) {
		if t := c.pick(c.random); !seen[t] {
			seen[t], traces = true, append(traces, t)
		}
	}
	c.ledger.recordRequest(traces)
	return traces
}

func (c *client) decide(ctx context.Context) error {
	traces := c.traces()
	request := &samplingv1.DecideRequest{}
	for _, t := range traces {
		request.Traces = append(request.Traces, &samplingv1.TraceFacts{TraceId: t, SpanCount: 1, Services: []string{c.name()}})
	}

	in, began := proposal{writer: c.name(), drop: drops(c.number)}, c.history.now()
	active := c.ledger.activeEpoch()
	got, err := c.voter.Decide(ctx, request)
	if err != nil {
		for _, t := range traces {
			in.epoch = c.minEpoch(t, active)
			c.history.add(t, c.number, began, in, indeterminate{})
		}
		return err
	}
	if len(got.GetDecisions()) != len(traces) {
		c.ledger.recordViolation(fmt.Errorf("got %d decisions for %d traces", len(got.GetDecisions()), len(traces)))
		return nil
	}

	for i, t := range traces {
		in.epoch = c.minEpoch(t, active)
		c.recordDecision(t, began, in, got.GetDecisions()[i])
	}
	return nil
}

func (c *client) lookup(ctx context.Context, traces []string) error {
	began := c.history.now()
	got, err := c.voter.BatchGetDecisions(ctx, &samplingv1.BatchGetDecisionsRequest{TraceIds: traces})
	if err != nil {
		return err // a failed read has no effect on the history
	}

	for _, d := range got.GetDecisions() {
		c.recordDecision(d.GetTraceId(), began, proposal{}, d)
	}

	for _, t := range got.GetUnknownTraceIds() {
		c.ledger.recordUndecided(t, began)
		c.history.add(t, c.number, began, proposal{}, decision{})
	}
	return nil
}

// recordDecision adds a response to the history and the ledger.
func (c *client) recordDecision(trace string, began int64, in proposal, response *samplingv1.Decision) {
	d := parseDecision(response)
	if response.GetTraceId() != trace {
		c.ledger.recordViolation(fmt.Errorf("requested trace %s, got %s", trace, response.GetTraceId()))
	}
	if in.writer != "" {
		c.history.add(trace, c.number, began, in, accepted{})
	}
	c.history.add(trace, c.number, began, proposal{}, d)
	c.ledger.recordObserved(trace, c.history.now())
	c.ledger.recordDecision(trace, d)

	set, _, _ := strings.Cut(response.GetPolicy(), "/")
	c.ledger.recordPolicySet(d.epoch, set)
}

// parseDecision converts d to the model's form. Policy names have the form "set/writer".
func parseDecision(d *samplingv1.Decision) decision {
	_, writer, _ := strings.Cut(d.GetPolicy(), "/")
	drop := d.GetVerdict() == samplingv1.Verdict_VERDICT_DROP
	return decision{writer: writer, epoch: d.GetEpoch(), drop: drop, upgraded: d.GetUpgraded(), text: fmt.Sprintf("%v by %s at %s×%v in term %d at %v: %s",
		d.GetVerdict(), d.GetPolicy(), d.GetThreshold(), d.GetAdjustedCount(), d.GetTerm(), d.GetDecideTime().AsTime(), d.GetReason())}
}
