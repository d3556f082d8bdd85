package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/program"
)

const metricPoints = loadgen.MetricSeries * loadgen.PointsPerSeries

// metricCase is one row of the metrics comparison.
type metricCase struct {
	title       string
	load        loadgen.MetricLoad
	contentType string
	marshal     func(proto.Message) ([]byte, error)
}

// metricCost is the cost of a metricCase for the whole process.
type metricCost struct {
	micros   float64 // CPU per point
	peakRSS  int64
	outcomes *ingestionv1.Outcomes // nil for older binaries
}

// CompareMetrics measures the cost of OTLP metrics in binary, with default limits, and in baseline,
// with raised ones. It fails unless binary stores and analyzes every point. rows may be nil.
func CompareMetrics(ctx context.Context, env report.Environment, binary, baseline, dir string, rows *regexp.Regexp, progress io.Writer) (report.Section, error) {
	const protobuf, json = "application/x-protobuf", "application/json"
	text := fmt.Sprintf("%s\n%s series of %d points through OTLP/HTTP, including the creation of the series. One run per row.\n\n",
		env, report.Thousands(loadgen.MetricSeries), loadgen.PointsPerSeries) +
		"| Load | CPU µs/point | Baseline | Ratio | Peak RSS | Baseline | Ratio |\n|---|--:|--:|--:|--:|--:|--:|\n"
	for _, c := range []metricCase{
		{"100 resources, gauges, protobuf", loadgen.MetricLoad{Resources: 100}, protobuf, proto.Marshal},
		{"1,000 resources, 30% counters, protobuf", loadgen.MetricLoad{Resources: 1000, Counters: 3}, protobuf, proto.Marshal},
		{"100 resources, gauges, JSON", loadgen.MetricLoad{Resources: 100}, json, protojson.MarshalOptions{UseEnumNumbers: true}.Marshal},
	} {
		if rows != nil && !rows.MatchString(c.title) {
			continue
		}

		row, err := c.compare(ctx, binary, baseline, dir)
		if err != nil {
			return report.Section{}, fmt.Errorf("%s: %w", c.title, err)
		}
		if _, err := io.WriteString(progress, row); err != nil {
			return report.Section{}, err
		}

		text += row
	}
	return report.Section{Title: "Metrics compared with a baseline", Text: text}, nil
}

func (c metricCase) compare(ctx context.Context, binary, baseline, dir string) (row string, err error) {
	own, err := c.measure(ctx, binary, dir)
	if err != nil {
		return "", err
	}
	if own.outcomes.GetStored() != metricPoints || len(own.outcomes.GetUnanalyzed()) > 0 {
		return "", fmt.Errorf("ledger: got {%v}, want %d points stored and analyzed", own.outcomes, metricPoints)
	}

	old, err := c.measure(ctx, baseline, dir, "--anomaly-max-series=200000", "--anomaly-series-active=200000")
	if err != nil {
		return "", fmt.Errorf("baseline: %w", err)
	}
	return fmt.Sprintf("| %s | %.2f | %.2f | %.1f | %s | %s | %.1f |\n", c.title, own.micros, old.micros, old.micros/own.micros,
		report.Mebibytes(own.peakRSS), report.Mebibytes(old.peakRSS), float64(old.peakRSS)/float64(own.peakRSS)), nil
}

func (c metricCase) measure(ctx context.Context, binary, dir string, flags ...string) (cost metricCost, err error) {
	ctx, cancel := context.WithTimeout(ctx, harness.DrainTimeout)
	defer cancel()

	t, err := startTriflow(ctx, binary, dir, flags...)
	if err != nil {
		return cost, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()

	before, err := t.CPU()
	if err != nil {
		return cost, err
	}

	for req := range c.load.Requests(time.Now()) {
		if err := c.export(ctx, t.otlpHTTP, req); err != nil {
			return cost, err
		}
	}
	if cost.outcomes, err = t.drainMetrics(ctx); err != nil {
		return cost, err
	}

	after, err := awaitIdle(ctx, 0, t.CPU)
	if err != nil {
		return cost, err
	}

	cost.micros = float64((after - before).Microseconds()) / metricPoints
	cost.peakRSS, err = t.PeakRSS()
	return cost, err
}

func (c metricCase) export(ctx context.Context, baseURL string, m proto.Message) error {
	body, err := c.marshal(m)
	if err != nil {
		return err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, baseURL+"/v1/metrics", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", c.contentType)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		return fmt.Errorf("export metrics: %s: %q", resp.Status, body)
	}
	return err
}

// drainMetrics waits until ingestion has delivered all points and returns their outcomes.
func (t *triflow) drainMetrics(ctx context.Context) (*ingestionv1.Outcomes, error) {
	for {
		var ledger ingestionv1.GetLedgerResponse
		if err := t.call(ctx, http.MethodGet, "/api/v1/ingestion/ledger", nil, &ledger); err != nil {
			return nil, err
		}

		for _, s := range ledger.GetSignals() {
			if s.GetSignal() == handoffv1.Signal_SIGNAL_METRICS && s.GetDone() == metricPoints {
				return s.GetOutcomes(), nil
			}
		}
		if err := program.Sleep(ctx, 250*time.Millisecond); err != nil {
			return nil, fmt.Errorf("wait for %d points: %w", metricPoints, err)
		}
	}
}
