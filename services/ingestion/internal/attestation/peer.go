package attestation

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/breaker"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

const (
	sendInterval       = 200 * time.Millisecond
	sendTimeout        = 5 * time.Second
	maxReceiptsPerCall = 1000
	// maxPending limits the unsent receipts per peer. The oldest are dropped first.
	maxPending  = 10 * maxReceiptsPerCall
	baseBackoff = time.Second
	maxBackoff  = 30 * time.Second
)

type comparer interface {
	Compare(ctx context.Context, in *ingestionv1.CompareRequest, opts ...grpc.CallOption) (*ingestionv1.CompareResponse, error)
}

// peerClient sends receipts to another ingestion instance.
type peerClient struct {
	attestor  *Attestor
	name      string
	client    comparer
	closeConn func() error
	breaker   *breaker.Breaker

	sent, received, lost atomic.Uint64 // receipt counts

	mu      sync.Mutex // guards pending
	pending []receipt.Receipt
}

func (a *Attestor) openPeer(c instance) (*peerClient, error) {
	conn, closeConn, err := a.deps.Dial(c.Address)
	if err != nil {
		return nil, fmt.Errorf("connect to peer %s: %w", c.Name, err)
	}

	pause := func(failures int) time.Duration { return backoff(failures, a.deps.Rand()) }
	return &peerClient{
		attestor: a, name: c.Name, client: ingestionv1.NewAttestationServiceClient(conn), closeConn: closeConn,
		breaker: breaker.New(breaker.Settings{FailureThreshold: 1, OpenTimeout: pause}),
	}, nil
}

// backoff returns the exponential delay after consecutive failures, scaled by jitter in [0, 1).
func backoff(failures int, jitter float64) time.Duration {
	ceiling := min(float64(maxBackoff), float64(baseBackoff)*math.Pow(2, float64(failures-1)))
	return time.Duration(max(ceiling*jitter, float64(baseBackoff)/10))
}

func (p *peerClient) enqueue(r receipt.Receipt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.pending) == maxPending {
		p.pending = slices.Delete(p.pending, 0, maxReceiptsPerCall)
		p.lost.Add(maxReceiptsPerCall)
	}

	p.pending = append(p.pending, r)
}

// dequeue removes and returns the receipts for one call.
func (p *peerClient) dequeue() []receipt.Receipt {
	p.mu.Lock()
	defer p.mu.Unlock()

	receipts := slices.Clone(p.pending[:min(len(p.pending), maxReceiptsPerCall)])
	p.pending = slices.Delete(p.pending, 0, len(receipts))
	return receipts
}

// requeue puts unsent receipts back at the front, dropping the oldest on overflow.
func (p *peerClient) requeue(receipts []receipt.Receipt) {
	p.mu.Lock()
	defer p.mu.Unlock()

	excess := max(len(receipts)+len(p.pending)-maxPending, 0)
	p.lost.Add(uint64(excess))
	p.pending = slices.Insert(p.pending, 0, receipts[excess:]...)
}

// run sends receipts until ctx is canceled.
func (p *peerClient) run(ctx context.Context) {
	for range ctxtime.Ticks(ctx, sendInterval) {
		for p.send(ctx) {
		}
	}
}

// send makes at most one call and reports whether it succeeded.
func (p *peerClient) send(ctx context.Context) bool {
	receipts := p.dequeue()
	if len(receipts) == 0 {
		return false
	}

	permit, err := p.breaker.Allow(p.attestor.deps.Now())
	if err != nil {
		p.requeue(receipts)
		return false
	}

	request := &ingestionv1.CompareRequest{}
	for _, r := range receipts {
		request.Receipts = append(request.Receipts, r.Proto())
	}

	callCtx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()

	resp, err := p.client.Compare(callCtx, request)
	now := p.attestor.deps.Now()
	switch {
	case err == nil:
		permit.Done(now, breaker.Success)
		p.sent.Add(uint64(len(receipts)))
		p.handleResponse(resp, receipts)
		return true
	case ctx.Err() != nil:
		permit.Done(now, breaker.Ignored)
	case isPermanent(err):
		permit.Done(now, breaker.Failure)
		p.lost.Add(uint64(len(receipts)))
		p.report(ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, fault.Rejected, "peer rejected receipts: %v", err)
	default:
		permit.Done(now, breaker.Failure)
		p.requeue(receipts)
		p.report(ingestionv1.FaultClass_FAULT_CLASS_CRASH, fault.Unreachable, "failed to send receipts: %v", err)
	}
	return false
}

// handleResponse verifies and records the contradicting receipts that the peer returned.
func (p *peerClient) handleResponse(resp *ingestionv1.CompareResponse, sent []receipt.Receipt) {
	err := errors.New("peer returned more receipts than were sent")
	if len(resp.GetConflicts()) <= len(sent) {
		var conflicting []receipt.Receipt
		conflicting, err = parseReceipts(resp.GetConflicts())
		if err == nil {
			var found []*receipt.Contradiction
			found, err = p.attestor.store.Add(conflicting...)
			for _, c := range found {
				p.attestor.report(c)
			}
		}
	}
	if err != nil {
		p.report(ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, fault.Validation, "invalid response: %v", err)
	}
}

func (p *peerClient) report(class ingestionv1.FaultClass, kind, format string, err error) {
	p.attestor.deps.Faults.Report(p.attestor.deps.Now(), fault.Finding{Class: class, Kind: kind, Subject: p.name, Text: fmt.Sprintf(format, err)})
}
