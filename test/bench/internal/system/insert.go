package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/program"
)

//go:embed collector-clickhouse.yaml
var collectorClickHouse string

// inserter is a program that receives OTLP/HTTP and writes to ClickHouse.
type inserter struct {
	title   string
	start   func(ctx context.Context, clickHouseURL string) (target, error)
	results []insertResult
}

// insertResult holds the spans per second, and the CPU microseconds and bytes per span, of one round.
type insertResult struct{ rate, sender, server, disk float64 }

// MeasureInsert compares "triflow all" with the Collector's ClickHouse exporter. Without a Collector,
// it measures only Triflow.
func (s *Storage) MeasureInsert(ctx context.Context, env report.Environment, rounds int) (report.Section, error) {
	all := []*inserter{{title: "`triflow all`", start: func(ctx context.Context, url string) (target, error) {
		t, err := s.startKeepingAll(ctx, "--clickhouse", url)
		if err != nil {
			return target{}, err
		}
		return target{Program: t.Program, otlp: t.otlpHTTP, stop: t.stop, drain: func(ctx context.Context) error {
			l, err := t.drain(ctx, s.spans())
			return errors.Join(err, l.check(s.spans()))
		}}, nil
	}}}
	if s.Collector != "" {
		all = append(all, s.collectorInserter(5000), s.collectorInserter(50_000))
	}

	for range rounds {
		for _, in := range all {
			r, err := s.insertRound(ctx, in)
			if err != nil {
				return report.Section{}, fmt.Errorf("%s: %w", in.title, err)
			}

			in.results = append(in.results, r)
			if _, err := fmt.Fprint(s.Progress, r.row(in.title)); err != nil {
				return report.Section{}, err
			}
		}
	}

	text := fmt.Sprintf(`%s
Each of %d alternating rounds sends %s spans over OTLP/HTTP as fast as possible, to a new process and
an empty ClickHouse. The table shows the round with the median rate. The time runs from the first
export until all rows can be queried. CPU time also includes the merges that follow.

| Sender | spans/s | sender CPU µs/span | ClickHouse CPU µs/span | bytes/span on disk |
|---|--:|--:|--:|--:|
`, env, rounds, report.Thousands(float64(s.spans())))
	for _, in := range all {
		slices.SortFunc(in.results, func(a, b insertResult) int { return int(a.rate - b.rate) })
		text += in.results[rounds/2].row(in.title)
	}
	return report.Section{Title: "Inserts into ClickHouse", Text: text}, nil
}

func (r insertResult) row(title string) string {
	return fmt.Sprintf("| %s | %s | %.1f | %.1f | %.0f |\n", title, report.Thousands(r.rate), r.sender, r.server, r.disk)
}

func (s *Storage) collectorInserter(batchSpans int) *inserter {
	return &inserter{title: "Collector, batches of " + report.Thousands(float64(batchSpans)), start: func(ctx context.Context, url string) (target, error) {
		config := strings.NewReplacer("CLICKHOUSE_URL", url, "BATCH_SPANS", strconv.Itoa(batchSpans)).Replace(collectorClickHouse)
		t, err := startCollector(ctx, s.Collector, s.Dir, []byte(config))
		t.otlp = "http://" + t.otlp
		return t, err
	}}
}

func (s *Storage) insertRound(ctx context.Context, in *inserter) (r insertResult, err error) {
	data, err := os.MkdirTemp(s.Dir, "triflow-bench-")
	if err != nil {
		return r, fmt.Errorf("create data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(data)) }()

	server, err := s.startClickHouse(ctx, data)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, server.Kill()) }()

	sender, err := in.start(ctx, server.url)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, sender.stop()) }()

	senderBefore, err1 := sender.CPU()
	serverBefore, err2 := server.CPU()
	start := time.Now()
	if err := errors.Join(err1, err2, s.send(ctx, sender.otlp, start.Add(-time.Duration(s.batches())*100*time.Millisecond), 100*time.Millisecond)); err != nil {
		return r, err
	}
	if sender.drain != nil {
		if err := sender.drain(ctx); err != nil {
			return r, err
		}
	}
	if err := server.awaitSpans(ctx, s.spans()); err != nil {
		return r, err
	}

	elapsed, spans := time.Since(start), float64(s.spans())
	senderAfter, err1 := sender.CPU()
	serverAfter, err2 := awaitIdle(ctx, 0, server.CPU)
	size, err3 := server.size(ctx)
	return insertResult{
		rate: spans / elapsed.Seconds(), disk: float64(size) / spans,
		sender: float64((senderAfter - senderBefore).Microseconds()) / spans, server: float64((serverAfter - serverBefore).Microseconds()) / spans,
	}, errors.Join(err1, err2, err3)
}

// awaitSpans waits until otel_traces has exactly the given number of rows.
func (c *clickHouse) awaitSpans(ctx context.Context, want uint64) error {
	ctx, cancel := context.WithTimeout(ctx, harness.DrainTimeout)
	defer cancel()

	for {
		rows, err := c.number(ctx, "SELECT count() FROM otel_traces")
		if err != nil || rows == want {
			return err
		}
		if rows > want {
			return fmt.Errorf("otel_traces has %d rows, want %d", rows, want)
		}
		if err := program.Sleep(ctx, 250*time.Millisecond); err != nil {
			return fmt.Errorf("otel_traces has %d of %d rows: %w", rows, want, err)
		}
	}
}
