// Package attestation exchanges signed receipts between ingestion instances to detect modified
// telemetry. Package receipt implements the comparison.
package attestation

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/otlp"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// Limits of the signing queue. Requests beyond them get no receipt and are counted as dropped.
const (
	maxQueued      = 1024
	maxQueuedBytes = 32 << 20
)

// streamIDBytes is the length of an SDK stream ID.
const streamIDBytes = 16

// Config configures an Attestor.
type Config struct {
	Name      string // of the local instance
	PeersFile string
	KeyFile   string // created if missing
	Batches   int    // receipts retained per instance
}

// Deps holds the dependencies of an Attestor.
type Deps struct {
	Log     *slog.Logger
	Meter   metric.Meter
	Now     func() time.Time
	Rand    func() float64
	Dial    func(address string) (grpc.ClientConnInterface, func() error, error)
	Faults  *fault.Registry
	Senders *senderstats.Tracker
}

// Attestor signs a receipt for each batch with SDK sequence numbers, sends it to its peers and
// reports contradictions. It never blocks ingestion: overflowing queues drop entries. A nil
// Attestor is valid and means that attestation is disabled.
type Attestor struct {
	name        string
	deps        Deps
	store       *receipt.Store
	peers       map[string]*peerClient // by name
	queue       chan signRequest
	queuedBytes atomic.Int64
	verifySem   chan struct{} // serializes verification, which takes up to 0.1 ms per receipt

	signed, dropped, skipped, contradictions, rejected atomic.Uint64
}

// signRequest is an entry of the signing queue.
type signRequest struct {
	batch  receipt.Batch
	buffer *buffer.Buffer
}

// New loads the key and the peers file. It returns nil if cfg.PeersFile is empty. The caller must
// close the Attestor.
func New(cfg Config, deps Deps) (_ *Attestor, err error) {
	if cfg.PeersFile == "" {
		return nil, nil //nolint:nilnil // a nil Attestor is valid
	}

	signer, err := openSigner(cfg)
	if err != nil {
		return nil, err
	}

	known, err := readPeers(cfg.PeersFile, signer)
	if err != nil {
		return nil, err
	}

	a := &Attestor{
		name: cfg.Name, deps: deps, store: receipt.NewStore(signer, known.ring, cfg.Batches), peers: map[string]*peerClient{},
		queue: make(chan signRequest, maxQueued), verifySem: make(chan struct{}, 1),
	}
	for _, c := range known.others {
		if a.peers[c.Name], err = a.openPeer(c); err != nil {
			return nil, errors.Join(err, a.Close())
		}
	}
	if err := a.registerMetrics(deps.Meter); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	deps.Log.Info("signing receipts", "instance", signer.Instance(), "public_key", signer.PublicKey(), "peers", len(a.peers))
	return a, nil
}

// Offer queues an accepted request for signing if it is exactly one SDK batch. b holds the bytes as
// received and is retained. It is nil for a transcoded request, which gets no receipt. Offer does
// not block.
func (a *Attestor) Offer(tenant string, r *otlp.Request, b *buffer.Buffer) {
	if a == nil || r.Rejected == r.Items {
		return
	}

	batch, markers := batchOf(tenant, r)
	switch {
	case markers == 0:
		return
	case markers > 1, batch == receipt.Batch{}, b == nil:
		a.skipped.Add(1)
		return
	}

	size := int64(cap(b.Bytes))
	if a.queuedBytes.Add(size) <= maxQueuedBytes {
		select {
		case a.queue <- signRequest{batch: batch, buffer: b.Retain()}:
			return
		default:
			b.Release()
		}
	}
	a.queuedBytes.Add(-size)
	a.dropped.Add(1)
}

// batchOf identifies the SDK batch in r and returns the number of sequence markers. The batch is
// zero unless r is exactly one batch: after a proxy splits or merges batches, honest instances may
// receive different bytes.
func batchOf(tenant string, r *otlp.Request) (b receipt.Batch, markers int) {
	var from *otlp.Source
	sources := r.Sources()
	for i := range sources {
		if marks := len(sources[i].Sequences); marks > 0 {
			from = &sources[i]
			markers += marks
		}
	}
	if markers != 1 {
		return receipt.Batch{}, markers
	}

	mark := from.Sequences[0]
	stream := tenant + "/" + senderstats.ServiceOf(from) + "/" + string(mark.Stream)
	if len(mark.Stream) != streamIDBytes || len(stream) > receipt.MaxName || mark.Count != uint64(r.Items) {
		return receipt.Batch{}, markers
	}
	return receipt.Batch{Stream: stream, Sequence: mark.First, Signal: queue.ProtoSignal(r.Signal)}, markers
}

// parseStream splits a stream name. Tenants cannot contain a slash.
func parseStream(stream string) (tenant, service, id string) {
	tenant, rest, _ := strings.Cut(stream, "/")
	at := max(len(rest)-streamIDBytes, 0)
	return tenant, strings.TrimSuffix(rest[:at], "/"), rest[at:]
}

// Run signs and sends receipts until ctx is canceled. Unsent receipts are discarded.
func (a *Attestor) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()

	for _, p := range a.peers {
		wg.Go(func() { p.run(ctx) })
	}

	for {
		select {
		case q := <-a.queue:
			a.sign(q)
		case <-ctx.Done():
			for len(a.queue) > 0 {
				(<-a.queue).buffer.Release()
			}
			return nil
		}
	}
}

func (a *Attestor) sign(q signRequest) {
	digest := receipt.Digest(sha256.Sum256(q.buffer.Bytes))
	a.queuedBytes.Add(-int64(cap(q.buffer.Bytes)))
	q.buffer.Release()
	r, c, err := a.store.Sign(a.deps.Now(), q.batch, digest)
	if err != nil {
		a.reportChanged(q.batch, err)
		return
	}
	a.signed.Add(1)
	a.report(c)

	for _, p := range a.peers {
		p.enqueue(r)
	}
}

// reportChanged reports a client that resent a batch with different contents.
func (a *Attestor) reportChanged(b receipt.Batch, err error) {
	tenant, service, _ := parseStream(b.Stream)
	a.deps.Faults.Report(a.deps.Now(), fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, Kind: fault.Digest, Subject: tenant + "/" + service, Signal: b.Signal,
		Tenant: tenant, Text: err.Error(),
	})
}

// report records a contradiction. It does nothing if c is nil.
func (a *Attestor) report(c *receipt.Contradiction) {
	if c == nil {
		return
	}
	a.contradictions.Add(1)

	tenant, service, stream := parseStream(c.Batch.Stream)
	if c.First {
		a.deps.Senders.RecordContradiction(tenant, service, stream)
	}

	subjects := c.Suspects
	if len(subjects) == 0 {
		subjects = c.Instances()
	}
	a.deps.Faults.Report(a.deps.Now(), fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_BYZANTINE, Kind: fault.Contradiction, Subject: strings.Join(subjects, ", "), Signal: c.Batch.Signal,
		Tenant: tenant, Text: c.String() + ". " + c.Evidence(),
	})
}

// compare records all of a peer's receipts or none, and returns the local receipts that contradict
// them. The error is a *receipt.VerifyError or the context's error.
func (a *Attestor) compare(ctx context.Context, from string, receipts []receipt.Receipt) ([]receipt.Receipt, error) {
	select {
	case a.verifySem <- struct{}{}:
		defer func() { <-a.verifySem }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	found, err := a.store.Add(receipts...)
	if err != nil {
		a.reportForged(from, err)
		return nil, err
	}

	for _, c := range found {
		a.report(c)
	}
	var conflicting []receipt.Receipt
	for _, r := range receipts {
		if p := a.peers[r.Instance]; p != nil {
			p.received.Add(1)
		}

		conflicting = append(conflicting, a.store.Conflicting(r)...)
	}
	return conflicting, nil
}

// reportForged counts a failed verification. It is a fault only for a known instance, so that
// invented names cannot fill the fault registry.
func (a *Attestor) reportForged(from string, err error) {
	a.rejected.Add(1)
	var rej *receipt.VerifyError
	if !errors.As(err, &rej) || !errors.Is(err, receipt.ErrSignature) {
		return
	}
	a.deps.Faults.Report(a.deps.Now(), fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_BYZANTINE, Kind: fault.Rejected, Subject: rej.Receipt.Instance, Signal: rej.Receipt.Signal,
		Text: fmt.Sprintf("%v, sent by %s", err, from),
	})
}

// Close closes the connections to the peers.
func (a *Attestor) Close() error {
	if a == nil {
		return nil
	}
	var errs []error
	for _, p := range a.peers {
		errs = append(errs, p.closeConn())
	}
	return errors.Join(errs...)
}
