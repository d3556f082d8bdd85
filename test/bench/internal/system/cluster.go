package system

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/localcluster"
	"github.com/triflow/triflow/test/harness/program"
)

// MeasureCluster measures each process of a cluster on ClickHouse at two rates, which separates its fixed
// cost from its cost per span. It needs the programs of package localcluster and the default ports.
func MeasureCluster(ctx context.Context, env report.Environment, binary, dir string, window time.Duration) (_ report.Section, err error) {
	const lowRate, highRate = 2000, 20_000
	data, err := os.MkdirTemp(dir, "triflow-bench-")
	if err != nil {
		return report.Section{}, fmt.Errorf("create data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(data)) }()

	c, err := localcluster.New(localcluster.Options{Dir: data, Binary: binary, Replicas: 1, DefaultPorts: true})
	if err != nil {
		return report.Section{}, err
	}

	processes := slices.Concat(c.Services, c.Stores)
	defer func() {
		for _, p := range processes {
			p.Kill()
		}
	}()

	t, err := startCluster(ctx, c)
	if err != nil {
		return report.Section{}, err
	}

	low, err := measureCores(ctx, t, processes, lowRate, window)
	if err != nil {
		return report.Section{}, err
	}

	high, err := measureCores(ctx, t, processes, highRate, window)
	if err != nil {
		return report.Section{}, err
	}

	text := fmt.Sprintf(`%s
Three sampling voters and one instance of each other service receive [spans as SDKs export
them](#spans-as-sdks-export-them), and store a quarter in ClickHouse. Each rate is measured for %v,
after a warm-up of equal length. The cost per span is the slope between the rates. There are no logs,
OTLP metrics or user queries.

| Process | cores at %s spans/s | at %s spans/s | CPU µs/span | peak RSS |
|---|--:|--:|--:|--:|
`, env, window, report.Thousands(lowRate), report.Thousands(highRate))
	for i, p := range processes {
		rss, err := program.PeakRSS(p.PID())
		if err != nil {
			return report.Section{}, err
		}

		text += fmt.Sprintf("| %s | %.3f | %.3f | %.1f | %s |\n", p.Name, low[i], high[i], 1e6*max(high[i]-low[i], 0)/(highRate-lowRate), report.Mebibytes(rss))
	}
	return report.Section{Title: "Separate services on ClickHouse", Text: text}, nil
}

// startCluster starts the processes, sets the policies of collector-tail.yaml and returns a client.
func startCluster(ctx context.Context, c *localcluster.Cluster) (*triflow, error) {
	for _, stage := range [][]*localcluster.Process{c.Stores, c.Services} {
		for _, p := range stage {
			if err := p.Start(); err != nil {
				return nil, err
			}
		}

		for _, p := range stage {
			if err := p.WaitReady(ctx, http.DefaultClient); err != nil {
				return nil, err
			}
		}
	}

	set, _, err := importer.Collector(collectorTail)
	if err != nil {
		return nil, fmt.Errorf("import policies: %w", err)
	}

	t := &triflow{otlp: "127.0.0.1:4317", rest: c.Instances("gateway")[0].URL}
	return t, t.setPolicies(ctx, set)
}

// measureCores returns the cores that each process uses in the second half of a load. It fails if the
// cluster falls behind, because the result would then be too low.
func measureCores(ctx context.Context, t *triflow, processes []*localcluster.Process, rate float64, window time.Duration) ([]float64, error) {
	load := loadgen.Load{Duration: 2 * window, Connections: 4, Rate: rate, Shape: loadgen.SDKShape(512)}
	sources, err := load.Sources()
	if err != nil {
		return nil, err
	}

	for _, s := range sources { // the IDs must differ from those of a lower rate
		s.(*loadgen.Request).Round = uint64(rate) << 16
	}

	cores := make([]float64, len(processes))
	addCPU := func(sign float64) error {
		for i, p := range processes {
			used, err := program.CPU(p.PID())
			if err != nil {
				return err
			}

			cores[i] += sign * used.Seconds() / window.Seconds()
		}
		return nil
	}
	var warmUp errgroup.Group
	warmUp.Go(func() error { return errors.Join(program.Sleep(ctx, window), addCPU(-1)) })

	_, err = load.Run(ctx, t.otlp, sources)
	if err = errors.Join(err, warmUp.Wait(), addCPU(1)); err != nil {
		return nil, err
	}

	l, err := t.ledgers(ctx)
	if err != nil {
		return nil, err
	}
	const maxDelaySeconds = 12 // twice the idle timeout
	if backlog := l.ingestion.GetAccepted() - l.ingestion.GetDone(); float64(backlog) > maxDelaySeconds*rate {
		return nil, fmt.Errorf("the cluster is %d spans behind at %.0f spans/s", backlog, rate)
	}
	return cores, nil
}
