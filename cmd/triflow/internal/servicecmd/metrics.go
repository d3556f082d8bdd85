package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Metrics shows the meaning of metrics.
type Metrics struct {
	cli.ClientFlags
	cli.OutputFlags
	Name     string   `arg:"" optional:"" help:"Name of one metric, which need not have been sent. Defaults to all metrics that were."`
	Labels   []string `arg:"" optional:"" help:"Labels of one of its series, each as NAME=VALUE."`
	Unmapped bool     `help:"List only the metrics whose meaning is guessed from their name."`
}

// Run prints one row per metric, followed by the rules of a named metric.
func (c Metrics) Run(ctx context.Context, out io.Writer) error {
	req := &diagnosisv1.ListMetricMeaningsRequest{Name: c.Name, Labels: c.Labels, Unmapped: c.Unmapped}
	resp, err := c.Diagnosis().ListMetricMeanings(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("list metric meanings: %w", err)
	}

	t := cli.Table{{"METRIC", "CLASS", "HARMFUL", "MIN CHANGE", "SOURCE"}}
	for _, m := range resp.Msg.GetMetrics() {
		harmful := cmp.Or(m.GetHarmful(), "-")
		source := cmp.Or(m.GetSource(), "unmapped, guessed from the name")
		t.Row(m.GetName(), m.GetClass(), harmful, fmt.Sprintf("%g %s", m.GetMinChange(), m.GetUnit()), source)
		if c.Name == "" {
			continue
		}

		for _, rule := range m.GetRules() {
			t.Row("  " + rule)
		}
		if m.GetFailed() {
			t.Row("A series with these labels counts failed requests.")
		}
	}
	return c.Write(out, resp.Msg, t.Format(""))
}
