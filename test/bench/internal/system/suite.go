package system

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
)

// Suite benchmarks "triflow all" from OTLP to storage.
type Suite struct {
	Env          report.Environment
	Load         loadgen.Load
	requestBytes int // bytes of an export
	runs         []*result
}

// row is one metric of the result table.
type row struct {
	name   string
	format func(f *result) string
}

func rows() []row {
	return []row{
		{"spans acknowledged", func(f *result) string { return report.Thousands(float64(f.sent.Spans)) }},
		{"spans/s", func(f *result) string { return report.Thousands(f.perSecond()) }},
		{"spans/s including drain¹", func(f *result) string {
			return report.Thousands(float64(f.sent.Spans) / (f.sent.Window + f.drainTime).Seconds())
		}},
		{"cores used", func(f *result) string { return fmt.Sprintf("%.2f", f.cores()) }},
		{"spans/s per core used", func(f *result) string { return report.Thousands(f.perSecond() / f.cores()) }},
		{"CPU-seconds per million spans, during load", func(f *result) string { return fmt.Sprintf("%.1f", f.perMillion(f.cpu)) }},
		{"CPU-seconds per million spans, including drain", func(f *result) string { return fmt.Sprintf("%.1f", f.perMillion(f.totalCPU)) }},
		{"peak RSS", func(f *result) string { return report.Mebibytes(f.peakRSS) }},
		{"export p50 / p99 / max", func(f *result) string {
			s := report.Summarize(f.sent.Latencies)
			return fmt.Sprintf("%s / %s / %s ms", report.Millis(s.P50), report.Millis(s.P99), report.Millis(s.Max))
		}},
		{"exports rejected (backpressure)", func(f *result) string {
			return fmt.Sprintf("%d of %d", f.sent.Rejected, f.sent.Rejected+len(f.sent.Latencies))
		}},
		{"client time in backoff", func(f *result) string {
			return fmt.Sprintf("%.1f %%", 100*f.sent.Backoff.Seconds()/f.sent.Window.Seconds()/float64(f.connections))
		}},
		{"drain time²", func(f *result) string { return fmt.Sprintf("%.1f s", f.drainTime.Seconds()) }},
		{"traces kept", func(f *result) string {
			kept, dropped := float64(f.ledgers.assembly.GetTracesKept()), float64(f.ledgers.assembly.GetTracesDropped())
			return fmt.Sprintf("%.2f %%", 100*kept/max(kept+dropped, 1))
		}},
		{"trace store size", func(f *result) string { return report.Mebibytes(f.stored) }},
		{"ledgers balance", func(f *result) string {
			if f.ledgerErr != nil {
				return "no: " + f.ledgerErr.Error()
			}
			return "yes"
		}},
		{"warnings and errors logged", func(f *result) string { return harness.FormatWarnings(f.warnings) }},
	}
}

// Section formats the results.
func (s *Suite) Section() report.Section {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n%s\n\n| |", s.Env, s.description())

	for _, f := range s.runs {
		fmt.Fprintf(&b, " %s |", f.title)
	}
	b.WriteString("\n|---|" + strings.Repeat("---:|", len(s.runs)) + "\n")

	for _, row := range rows() {
		fmt.Fprintf(&b, "| %s |", row.name)

		for _, f := range s.runs {
			fmt.Fprintf(&b, " %s |", row.format(f))
		}
		b.WriteString("\n")
	}
	b.WriteString("\n¹ Draining lasts from the end of the load until every span is decided and stored.\n" +
		"² Includes the 6 s wait for late spans (`--assembly-trace-idle-timeout`).\n")
	return report.Section{Title: "All services", Text: b.String()}
}

func (s *Suite) description() string {
	pace := "Each connection keeps one export in flight"
	if s.Load.Rate > 0 {
		pace = fmt.Sprintf("The rate is fixed at %s spans/s, and latency is measured from the scheduled send time", report.Thousands(s.Load.Rate))
	}
	return fmt.Sprintf(`One `+"`triflow all`"+` process starts with an empty store and default settings. %d connections send
OTLP/gRPC for %v from the same machine, competing for its cores.
%s.

An uncompressed export has %d spans averaging %d bytes: %d traces of %d spans across six services.
Each span has ten attributes; 20 %% have an event and 2 %% an error. Every export has new IDs.

Exports are acknowledged after fsync and queue in the WAL, so spans/s is a burst rate. The
sustainable rate lies between it and the rate including drain. CPU is user plus system time.`,
		s.Load.Connections, s.Load.Duration, pace, s.Load.Shape.Spans, s.requestBytes/s.Load.Shape.Spans, s.Load.Shape.Spans/loadgen.SpansPerTrace, loadgen.SpansPerTrace)
}

// Measure runs the load twice, keeping all traces and keeping 1%.
func (s *Suite) Measure(ctx context.Context, binary, dir string) error {
	sample, err := loadgen.NewRequest(s.Load.Shape)
	if err != nil {
		return err
	}

	s.requestBytes = len(sample.Body)
	for _, run := range []struct {
		title string
		ratio float64
	}{{"all traces kept", 0}, {"1 % kept", 0.01}} {
		f, err := measure(ctx, run.title, binary, dir, run.ratio, s.Load)
		if err != nil {
			return fmt.Errorf("%s: %w", run.title, err)
		}

		s.runs = append(s.runs, f)
	}
	return nil
}

// LedgerError returns the ledger mismatches of all runs.
func (s *Suite) LedgerError() error {
	var errs []error
	for _, f := range s.runs {
		if f.ledgerErr != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.title, f.ledgerErr))
		}
	}
	return errors.Join(errs...)
}
