package forwarder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"sync"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/wal"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// segmentBytes is the WAL segment size. Small requests are combined up to recordBytes.
	segmentBytes, recordBytes = 16 << 20, 1 << 20
	// maxRequestBytes is gRPC's default receive limit. Larger requests are split.
	maxRequestBytes = 4 << 20
	// senderName identifies the WAL to the dispatchers.
	senderName = "assembly/kept"
)

// Forwarder exports kept spans at least once. Spans are appended to a dedicated WAL before they are
// committed, so they survive backend outages and restarts. Each destination has its own checkpoint
// and cannot block the others. Append is not safe for concurrent use.
type Forwarder struct {
	wal          *wal.Log
	destinations []destination
	dropped      metric.Int64Counter
	limit        int64
	logger       *slog.Logger
	warned       bool // a drop has been logged
}

// destination is one OTLP backend with its WAL checkpoint.
type destination struct {
	checkpoint *wal.Checkpoint
	exporter   *export.Exporter
	dispatcher *handoff.Dispatcher
}

// record is a WAL record being built: a length-prefixed tenant and OTLP requests, whose
// concatenation is a valid request.
type record struct {
	tenant      string
	requests    [][]byte
	spans, size int
	// trace identifies the last request in log messages.
	trace id.Trace
}

// New opens the WAL in dir. It returns nil, and deletes the WAL, if no destination is configured. It
// fails if a removed destination has a backlog, unless cfg.DiscardBacklog names that destination.
func New(cfg Config, deps export.Deps, dir string, dropped metric.Int64Counter) (_ *Forwarder, err error) {
	backends, err := cfg.destinations()
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(dir); len(backends) == 0 && errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create forwarding directory: %w", err)
	}

	f := &Forwarder{dropped: dropped, limit: cfg.MaxBytes, logger: deps.Log}
	if f.wal, err = wal.Open(dir, wal.Options{SegmentBytes: segmentBytes, MaxBytes: cfg.MaxBytes, Log: deps.Log}); err != nil {
		return nil, err
	}

	if err := checkRemovals(f.wal, backends, cfg.DiscardBacklog); err != nil {
		return nil, errors.Join(err, f.wal.Close())
	}

	for _, dest := range backends {
		w, err := f.open(dest, deps)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("forward to %s: %w", dest.Name, err), f.wal.Close())
		}

		f.destinations = append(f.destinations, w)
	}
	if err := f.pruneCheckpoints(); err != nil {
		return nil, errors.Join(err, f.wal.Close())
	}

	if len(backends) == 0 {
		return nil, errors.Join(f.wal.Close(), os.RemoveAll(dir))
	}

	return f, nil
}

// checkRemovals returns an error for each removed destination that has a backlog and is not in discard.
func checkRemovals(log *wal.Log, configured []export.Config, discard []string) (err error) {
	for _, c := range log.Checkpoints()[1:] {
		isConfigured := slices.ContainsFunc(configured, func(dest export.Config) bool { return dest.Name == c.Name })
		if isConfigured || c.Records == 0 || slices.Contains(discard, c.Name) {
			continue
		}

		err = errors.Join(err, fmt.Errorf("the removed destination %[1]s has a backlog of %[2]d spans (%[3]d bytes); "+
			"configure it again to deliver them, or discard them with --assembly-forward-discard-backlog=%[1]s", c.Name, c.Weight, c.Bytes))
	}

	return err
}

// Purge removes the delivered spans of all tenants from disk. It is safe for concurrent use, and f may
// be nil.
func (f *Forwarder) Purge(ctx context.Context) error {
	if f == nil {
		return nil
	}

	return f.wal.Purge(ctx)
}

// open connects a destination to the WAL. A new destination starts at the end.
func (f *Forwarder) open(dest export.Config, deps export.Deps) (w destination, err error) {
	if w.exporter, err = export.New(dest, deps); err != nil {
		return w, err
	}
	if w.checkpoint, err = f.wal.Checkpoint(dest.Name); err != nil {
		return w, err
	}

	w.dispatcher, err = handoff.NewDispatcher(handoff.DispatcherConfig{
		Sender: senderName, Signal: dest.Signal, Source: &walSource{Checkpoint: w.checkpoint, wal: f.wal}, Consumer: w.exporter, Logger: deps.Log,
	})
	return w, err
}

// pruneCheckpoints removes the checkpoints of destinations that are no longer configured. The
// default checkpoint, where new destinations start, is kept at the end of the WAL.
func (f *Forwarder) pruneCheckpoints() error {
	for _, m := range f.wal.Checkpoints()[1:] {
		if f.hasDestination(m.Name) {
			continue
		}

		f.logger.Info("destination removed", "destination", m.Name, "backlog_items", m.Weight)

		if err := f.wal.DeleteCheckpoint(m.Name); err != nil {
			return err
		}
	}
	return f.wal.Release(math.MaxUint64)
}

// hasDestination reports whether a configured destination uses the named checkpoint.
func (f *Forwarder) hasDestination(name string) bool {
	for _, d := range f.destinations {
		if d.checkpoint.Stats().Name == name {
			return true
		}
	}
	return false
}

// Run exports until ctx is done, then closes the WAL.
func (f *Forwarder) Run(ctx context.Context) error {
	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var exporters sync.WaitGroup
	var dispatchers errgroup.Group
	for _, w := range f.destinations {
		exporters.Go(func() { _ = w.exporter.Run(work) }) // returns only when canceled
		dispatchers.Go(func() error { return w.dispatcher.Run(ctx) })
	}

	err := dispatchers.Wait()
	stop()
	exporters.Wait()
	return errors.Join(err, f.wal.Close())
}

// Append writes fragments to the WAL. Spans too large for a record are dropped, because retrying
// them would block all commits.
func (f *Forwarder) Append(ctx context.Context, fragments []tracestore.Fragment) error {
	// Each record holds one tenant and costs a sync.
	fragments = slices.Clone(fragments)
	slices.SortStableFunc(fragments, func(a, b tracestore.Fragment) int { return cmp.Compare(a.Spans.Tenant, b.Spans.Tenant) })
	var next record
	for i := range fragments {
		spans := &fragments[i].Spans
		request := otlp.Part{Bytes: spans.Request}
		for _, a := range spans.Arrivals {
			request.Items += int(a.Spans)
		}

		parts, err := split(request)
		if err != nil {
			f.drop(ctx, fragments[i].Trace, request.Items, err)
		}

		for _, p := range parts {
			if next.size+len(p.Bytes) > recordBytes || next.tenant != spans.Tenant {
				if err := f.write(ctx, &next); err != nil {
					return err
				}
			}

			next.tenant, next.requests, next.trace = spans.Tenant, append(next.requests, p.Bytes), fragments[i].Trace
			next.spans, next.size = next.spans+p.Items, next.size+len(p.Bytes)
		}
	}
	return f.write(ctx, &next)
}

// split divides a request into parts of at most maxRequestBytes, where span sizes allow.
func split(request otlp.Part) ([]otlp.Part, error) {
	if len(request.Bytes) <= maxRequestBytes {
		return []otlp.Part{request}, nil
	}
	var view otlp.Traces
	if err := view.Scan(request.Bytes, otlp.LevelFraming); err != nil {
		return nil, err
	}
	// Each part repeats its resource and scope. Leave as much room for spans, or a large resource
	// would be written once per span.
	limit := maxRequestBytes
	for _, scope := range view.Scopes {
		resource := &view.Resources[scope.Parent]
		limit = max(limit, 2*int(resource.Self.Len+resource.Schema.Len+scope.Self.Len+scope.Schema.Len))
	}
	return otlp.Split(otlp.SignalTraces, request.Bytes, otlp.Limits{Bytes: limit})
}

// write appends r, unless it is empty, and resets it.
func (f *Forwarder) write(ctx context.Context, r *record) error {
	if len(r.requests) == 0 {
		return nil
	}

	err := f.append(ctx, r.spans, append([][]byte{codec.AppendBytes(nil, []byte(r.tenant))}, r.requests...))
	if errors.Is(err, wal.ErrTooLarge) { // only possible for a single request
		f.drop(ctx, r.trace, r.spans, err)
		err = nil
	}
	if err != nil {
		return fmt.Errorf("forward %d spans: %w", r.spans, err)
	}

	*r = record{requests: r.requests[:0]}
	return nil
}

// drop counts spans that cannot be forwarded and logs the first occurrence.
func (f *Forwarder) drop(ctx context.Context, trace id.Trace, spans int, err error) {
	f.dropped.Add(ctx, int64(spans*len(f.destinations)))
	if !f.warned {
		f.warned = true
		f.logger.Warn("cannot forward spans; further drops are counted but not logged", "trace_id", trace, "spans", spans, "error", err)
	}
}

// append writes a record. If the WAL is full, it discards the older half of the backlog.
func (f *Forwarder) append(ctx context.Context, spans int, parts [][]byte) error {
	position, err := f.wal.Append(ctx, spans, parts...)
	if errors.Is(err, wal.ErrFull) {
		if err := f.discardOldest(ctx); err != nil {
			return err
		}

		position, err = f.wal.Append(ctx, spans, parts...)
	}
	if err != nil {
		return err
	}
	if err := f.wal.Release(position); err != nil { // the record is durable, so the caller must not retry
		f.logger.Warn("failed to advance forwarding WAL checkpoint", "error", err)
	}
	return nil
}

func (f *Forwarder) discardOldest(ctx context.Context) error {
	upTo := f.wal.PositionWithin(f.limit / 2)
	for _, w := range f.destinations {
		before := w.checkpoint.Stats().ReleasedTotal
		if err := w.checkpoint.Release(upTo); err != nil {
			return err
		}
		f.dropped.Add(ctx, int64(w.checkpoint.Stats().ReleasedTotal-before))
	}
	return nil
}

// walSource adapts the WAL to handoff.Source.
type walSource struct {
	*wal.Checkpoint
	wal    *wal.Log
	reader *wal.Reader
}

// Next implements handoff.Source.
func (s *walSource) Next(ctx context.Context, after uint64) (handoff.Entry, error) {
	if s.reader == nil {
		s.reader = s.wal.Reader(after + 1)
	}
	s.reader.Seek(max(after, s.Released()) + 1)
	return s.entry(s.reader.Next(ctx))
}

// Read implements handoff.Source.
func (s *walSource) Read(ctx context.Context, position uint64) ([]byte, error) {
	e, err := s.entry(s.wal.Reader(position).Next(ctx))
	if err == nil && e.Position != position {
		err = fmt.Errorf("reread record %d: already released", position)
	}
	return e.Payload, err
}

func (s *walSource) entry(r wal.Record, err error) (handoff.Entry, error) {
	if errors.Is(err, wal.ErrClosed) {
		err = handoff.ErrSourceClosed
	}

	data := codec.Reader{Buf: r.Data}
	tenant := string(data.Bytes())
	return handoff.Entry{Position: r.Position, Total: r.Total, Items: int(r.Weight), Tenant: tenant, Payload: data.Buf}, err
}
