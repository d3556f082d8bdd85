package assembly

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
)

const (
	// gcSamples is the number of full garbage collections to time.
	gcSamples = 5
	// fillTimeout ends the fill early enough to measure before the 50s trace timeout.
	fillTimeout = 30 * time.Second
)

// liveTraces measures the memory used by undecided traces.
type liveTraces struct {
	traces uint64 // the target, replaced by the number reached

	spanBytes float64       // encoded size of a span
	heap      float64       // live heap bytes per span, including spanBytes
	rss       int64         // bytes
	gcTime    time.Duration // median of the full collections
}

// measure sends the traces and reads memory usage before any times out.
func (t *liveTraces) measure(ctx context.Context, binary, dir string, c *harness.Cluster) (err error) {
	a, err := startAssembly(ctx, binary, dir, c, 2, "--assembly-trace-idle-timeout", "50s", "--assembly-trace-max-wait", "50s", "--assembly-max-pending-bytes", fmt.Sprint(feedWindow))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.close()) }()

	_, before, err := a.liveHeap(ctx)
	if err != nil {
		return err
	}

	for want, end := t.traces*loadgen.SpansPerTrace, time.Now().Add(fillTimeout); a.spans < want && time.Now().Before(end); {
		if err := a.push(ctx, time.Now()); err != nil {
			return err
		}
	}
	if err := a.awaitReceived(ctx); err != nil {
		return err
	}

	l, err := a.ledger(ctx)
	if err != nil {
		return err
	}

	gcTime, after, err := a.liveHeap(ctx)
	if err != nil {
		return err
	}

	t.traces, t.gcTime = l.GetTracesOpen(), gcTime
	t.spanBytes, t.heap = float64(len(a.sample))/float64(a.request.Shape.Spans), (after-before)/float64(max(l.GetPending(), 1))
	t.rss, err = a.RSS()
	return err
}

// liveHeap forces garbage collections and returns their median duration and the remaining heap
// size.
func (a *process) liveHeap(ctx context.Context) (gcTime time.Duration, bytes float64, err error) {
	var with, without []time.Duration
	for range gcSamples {
		for query, times := range map[string]*[]time.Duration{"?gc=1": &with, "": &without} {
			start := time.Now()
			if err := a.profile(ctx, query); err != nil {
				return 0, 0, err
			}

			*times = append(*times, time.Since(start))
		}
	}

	err = harness.Scrape(ctx, a.admin, map[string]*float64{"go_memstats_heap_alloc_bytes": &bytes})
	return report.Summarize(with).P50 - report.Summarize(without).P50, bytes, err
}

// profile fetches a heap profile. The query "?gc=1" forces a collection first.
func (a *process) profile(ctx context.Context, query string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+a.admin+"/debug/pprof/heap"+query, nil)
	if err != nil {
		return err
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("read profile: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("read profile: %s", resp.Status)
	}
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return fmt.Errorf("read profile: %w", err)
	}
	return nil
}
