package servicecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	"github.com/triflow/triflow/proto/gen/triflow/gateway/v1/gatewayv1connect"
)

// Memory prints the memory limit of each process of a server, and the holders of its live heap.
type Memory struct {
	cli.ClientFlags
	cli.OutputFlags
}

// Run prints the processes that answer. It returns an error if others are unreachable.
func (c Memory) Run(ctx context.Context, out io.Writer) error {
	client := gatewayv1connect.NewMemoryServiceClient(c.Client(), c.Server)

	resp, err := client.ListProcesses(ctx, connect.NewRequest(new(gatewayv1.ListProcessesRequest)))
	if err != nil {
		return fmt.Errorf("list processes: %w", err)
	}

	text, errUnreachable := formatProcesses(resp.Msg.GetProcesses())
	return errors.Join(c.Write(out, resp.Msg, text), errUnreachable)
}

// formatProcesses returns a section for each process that answered, and an error for the others.
func formatProcesses(processes []*gatewayv1.ProcessMemory) (string, error) {
	var (
		sections []string
		errs     []error
	)

	for _, p := range processes {
		name := cli.Join(" at ", p.GetService(), p.GetAddress())

		if p.GetError() != "" {
			errs = append(errs, fmt.Errorf("%s is unreachable: %s", name, p.GetError()))
			continue
		}

		holders := holderTable(p)
		sections = append(sections, cli.Section(name, heapTable(p)), holders.Format("  "))
	}
	return cli.Join("\n", sections...), errors.Join(errs...)
}

func heapTable(p *gatewayv1.ProcessMemory) (t cli.Table) {
	limit := "unknown"
	if p.GetLimitBytes() > 0 {
		limit = formatMiB(p.GetLimitBytes())
	}

	t.Row("Live heap", formatMiB(p.GetLiveBytes()))
	t.Row("Go runtime", formatMiB(p.GetRuntimeBytes()))
	t.Row("Limit", limit)

	switch {
	case p.GetPaused():
		t.Row("Warning", "The limit is too small. Processing is paused, and telemetry waits in the ingestion WAL.")
	case p.GetLimitTooSmall():
		t.Row("Warning", "The limit is too small. Processing was slowed in the last five minutes.")
	}
	return t
}

// holderTable lists the holders, largest first, and then the rest of the live heap.
func holderTable(p *gatewayv1.ProcessMemory) (t cli.Table) {
	holders := slices.Clone(p.GetHolders())
	slices.SortStableFunc(holders, func(a, b *gatewayv1.MemoryHolder) int { return cmp.Compare(b.GetUsedBytes(), a.GetUsedBytes()) })

	t.Row("HOLDER", "USED", "SHARE")

	rest := p.GetLiveBytes()

	for _, h := range holders {
		share := "-"
		if h.GetShareBytes() > 0 {
			share = formatMiB(h.GetShareBytes())
		}

		t.Row(h.GetName(), formatMiB(h.GetUsedBytes()), share)
		rest -= h.GetUsedBytes()
	}

	// The holders are measured later than the live heap, so their sum can exceed it.
	t.Row("other", formatMiB(max(rest, 0)), "-")
	return t
}

func formatMiB(bytes int64) string {
	return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
}
