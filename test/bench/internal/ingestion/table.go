package ingestion

import (
	"fmt"
	"strings"

	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
)

// column is one metric of the result table.
type column struct {
	title  string
	format func(bm *benchmark) string
}

func columns() []column {
	return []column{
		{"spans/s", func(bm *benchmark) string { return report.Thousands(bm.perSecond()) }},
		{"CPU µs/span", func(bm *benchmark) string { return fmt.Sprintf("%.2f", bm.micros(bm.usage.CPU)) }},
		{"client CPU µs/span", func(bm *benchmark) string { return fmt.Sprintf("%.2f", bm.micros(bm.usage.ClientCPU)) }},
		{"bytes allocated per span", func(bm *benchmark) string { return fmt.Sprintf("%.0f", bm.perSpan(bm.usage.Heap.Bytes)) }},
		{"allocations per span", func(bm *benchmark) string { return fmt.Sprintf("%.2f", bm.perSpan(bm.usage.Heap.Objects)) }},
		{"export p50 / p99, ms", func(bm *benchmark) string {
			s := report.Summarize(bm.sent.Latencies)
			return report.Millis(s.P50) + " / " + report.Millis(s.P99)
		}},
		{"rejected", func(bm *benchmark) string { return report.Thousands(float64(bm.sent.Rejected)) }},
		{"peak RSS", func(bm *benchmark) string { return report.Mebibytes(bm.peakRSS) }},
	}
}

func table(rows []*benchmark) string {
	var b strings.Builder
	b.WriteString("| Transport | Spans | Connections | Durability |")

	for _, c := range columns() {
		fmt.Fprintf(&b, " %s |", c.title)
	}
	b.WriteString("\n|---|---:|---:|---|" + strings.Repeat("---:|", len(columns())) + "\n")

	for _, bm := range rows {
		transport := bm.load.Transport.String()
		if bm.load.Rate > 0 {
			transport += ", " + report.Thousands(bm.load.Rate) + " spans/s offered"
		}
		fmt.Fprintf(&b, "| %s | %d | %d | %s |", transport, bm.load.Shape.Spans, bm.load.Connections, bm.durability)

		for _, c := range columns() {
			fmt.Fprintf(&b, " %s |", c.format(bm))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// Section formats the results.
func (su *Suite) Section(env report.Environment) report.Section {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n%s\n\n%s\n", env, su.description(), table(su.closedLoop))
	fmt.Fprintf(&b, "Compressed requests (each connection cycles through %d precompressed bodies):\n\n%s\n", loadgen.CompressedBodies, table(su.compressed))
	fmt.Fprintf(&b, "Fixed rate, with latency measured from the scheduled send time (%d of %d exports accepted):\n\n%s\n",
		len(su.fixedRate.sent.Latencies), su.fixedRate.load.ScheduledExports(), table([]*benchmark{su.fixedRate}))
	b.WriteString("Throughput cost of fsync (durability always versus none) at 64 connections: " + strings.Join(su.fsyncCosts(), "; ") + ".\n")
	fmt.Fprintf(&b, "\n### Speedup\n\n%s\n", su.speedup())
	return report.Section{Title: "Ingestion", Text: b.String()}
}

func (su *Suite) description() string {
	spec := su.fixedRate.load.Shape
	return fmt.Sprintf(`Each row starts `+"`triflow ingestion`"+` with an empty WAL. Fake downstream services acknowledge batches
immediately, so the results cover receiving, persisting and forwarding. Each connection sends for %v
with one export in flight. With durability `+"`always`"+`, exports are acknowledged after fsync; with `+"`none`"+`,
after the write.

An export of %d spans has %d bytes per span, traces of %d spans, and %d resources of %d attributes.
Each span has ten attributes; 20 %% have an event and 2 %% an error. Smaller exports have the same
resources and may end mid-trace. Every export has new IDs.

CPU, allocations and memory are those of the ingestion process, from the first export until the last
span is acknowledged downstream. The client column covers the load generator and the fake services,
which run on the same cores. In every row, the ledger and the downstream count match the
acknowledged spans exactly.`,
		su.fixedRate.load.Duration, spec.Spans, su.requestBytes/spec.Spans, loadgen.SpansPerTrace, spec.Resources, spec.ResourceAttributes)
}

// fsyncCosts returns the throughput lost to fsync at 64 connections, for each transport and size.
func (su *Suite) fsyncCosts() (texts []string) {
	const maxConnections = 64
	for _, always := range su.closedLoop {
		for _, none := range su.closedLoop {
			sameMaxLoad := always.load == none.load && always.load.Connections == maxConnections
			if sameMaxLoad && always.durability == "always" && none.durability == "none" {
				texts = append(texts, fmt.Sprintf("%s, %d spans: %.0f %%", always.load.Transport, always.load.Shape.Spans,
					100*(1-always.perSecond()/none.perSecond())))
			}
		}
	}
	return texts
}

// speedup formats the scaling results and the predictions of each law.
func (su *Suite) speedup() string {
	one, many := su.scaling[0], su.scaling[len(su.scaling)-1]
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %d spans, %d connections, durability %s, by GOMAXPROCS:\n\n| GOMAXPROCS | spans/s | CPU µs/span |\n|---:|---:|---:|\n",
		one.load.Transport, one.load.Shape.Spans, one.load.Connections, one.durability)

	for _, bm := range su.scaling {
		fmt.Fprintf(&b, "| %d | %s | %.2f |\n", bm.cores, report.Thousands(bm.perSecond()), bm.micros(bm.usage.CPU))
	}
	b.WriteString("\nf is the serial fraction fitted to the measured speedup, clamped to [0, 1]. The N columns are\n" +
		"predictions. Throughput includes contention with the load generator and disk waits. CPU per span\n" +
		"excludes both and estimates the speedup on dedicated, fully used cores.\n\n| Measured by | Speedup | Law | f |")

	for _, n := range predictedCores() {
		fmt.Fprintf(&b, " N=%.0f |", n)
	}
	b.WriteString("\n|---|---:|---|---:|" + strings.Repeat("---:|", len(predictedCores())) + "\n")

	for _, s := range speedups(one, many) {
		b.WriteString(strings.Join(s.predictions(), "\n") + "\n")
	}
	return b.String()
}
