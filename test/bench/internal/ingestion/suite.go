package ingestion

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
)

// scalingCores returns the GOMAXPROCS values of the scaling benchmarks.
func scalingCores() []int { return []int{1, 2} }

// Suite holds the ingestion benchmarks and their results.
type Suite struct {
	closedLoop   []*benchmark // by transport, size, connections and durability
	compressed   []*benchmark
	fixedRate    *benchmark
	requestBytes int          // size of a 512-span export request
	scaling      []*benchmark // by cores
	Filter       *regexp.Regexp
}

// NewSuite returns a suite in which each benchmark runs for duration.
func NewSuite(duration time.Duration) *Suite {
	load := func(t loadgen.Transport, spans, connections int) loadgen.Load {
		return loadgen.Load{Duration: duration, Connections: connections, Transport: t, Shape: loadgen.WideShape(spans)}
	}
	s := &Suite{}
	for _, durability := range []string{"always", "none"} {
		for _, t := range []loadgen.Transport{{}, {HTTP: true}} {
			for _, spans := range []int{512, 50} {
				for _, connections := range []int{1, 4, 64} {
					s.closedLoop = append(s.closedLoop, &benchmark{load: load(t, spans, connections), durability: durability})
				}
			}
		}
	}

	for _, encoding := range []string{"gzip", "zstd"} {
		s.compressed = append(s.compressed, &benchmark{load: load(loadgen.Transport{HTTP: true, Encoding: encoding}, 512, 4), durability: "always"})
	}

	s.fixedRate = &benchmark{load: load(loadgen.Transport{}, 512, 16), durability: "always"}
	s.fixedRate.load.Rate = 95_000
	for _, cores := range scalingCores() {
		s.scaling = append(s.scaling, &benchmark{load: load(loadgen.Transport{}, 512, 16), durability: "always", cores: cores})
	}
	return s
}

func (su *Suite) all() []*benchmark {
	rows := append(append([]*benchmark{}, su.closedLoop...), su.compressed...)
	return append(append(rows, su.fixedRate), su.scaling...)
}

// Measure runs the benchmarks that match Filter and prints each result to progress.
func (su *Suite) Measure(ctx context.Context, binary, dir string, progress io.Writer) error {
	sample, err := loadgen.NewRequest(loadgen.WideShape(512))
	if err != nil {
		return err
	}

	su.requestBytes = len(sample.Body)
	for _, bm := range su.all() {
		if su.Filter != nil && !su.Filter.MatchString(bm.String()) {
			continue
		}
		if err := bm.measure(ctx, binary, dir); err != nil {
			return fmt.Errorf("%s: %w", bm, err)
		}

		latencies := report.Summarize(bm.sent.Latencies)
		if _, err := fmt.Fprintf(progress, "%s: %s spans/s, p50 %s ms, p99 %s ms, %d MiB, %.2f CPU µs/span\n", bm, report.Thousands(bm.perSecond()),
			report.Millis(latencies.P50), report.Millis(latencies.P99), bm.peakRSS>>20, bm.micros(bm.usage.CPU)); err != nil {
			return err
		}
	}
	return nil
}
