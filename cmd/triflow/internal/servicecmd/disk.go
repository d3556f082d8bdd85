package servicecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/config/settings"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	"github.com/triflow/triflow/proto/gen/triflow/gateway/v1/gatewayv1connect"
)

// Disk prints the volume of each process of a server, and the retention of its telemetry stores.
type Disk struct {
	cli.ClientFlags
	cli.OutputFlags
}

// Run prints the volumes of the processes that answer. It returns an error if others are unreachable.
func (c Disk) Run(ctx context.Context, out io.Writer) error {
	client := gatewayv1connect.NewDiskServiceClient(c.Client(), c.Server)

	resp, err := client.ListVolumes(ctx, connect.NewRequest(new(gatewayv1.ListVolumesRequest)))
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}

	text, errUnreachable := formatVolumes(resp.Msg.GetVolumes())
	return errors.Join(c.Write(out, resp.Msg, text), errUnreachable)
}

// formatVolumes returns a section for each process that answered, and an error for the others.
func formatVolumes(volumes []*gatewayv1.Volume) (string, error) {
	var (
		sections []string
		errs     []error
	)

	for _, v := range volumes {
		name := cli.Join(" at ", v.GetService(), v.GetAddress())

		if v.GetError() != "" {
			errs = append(errs, fmt.Errorf("%s is unreachable: %s", name, v.GetError()))
			continue
		}

		sections = append(sections, cli.Section(name, volumeTable(v)))

		if len(v.GetStores()) > 0 {
			stores := storeTable(v.GetStores())
			sections = append(sections, stores.Format("  "))
		}
	}
	return cli.Join("\n", sections...), errors.Join(errs...)
}

func volumeTable(v *gatewayv1.Volume) (t cli.Table) {
	t.Row("Volume", formatSize(v.GetTotalBytes()))
	t.Row("Free", formatSize(v.GetFreeBytes()))

	if len(v.GetStores()) > 0 {
		t.Row("Budget", formatSize(v.GetBudgetBytes()))
	}
	if v.GetFull() {
		t.Row("Warning", "The disk is full. Enlarge the volume or remove other files.")
	}
	return t
}

func storeTable(stores []*gatewayv1.StoreRetention) (t cli.Table) {
	t.Row("STORE", "USED", "RETENTION", "OLDEST DATA", "LIMITED BY")

	for _, s := range stores {
		retention := settings.FormatDuration(s.GetRetention().AsDuration())
		t.Row(s.GetName(), formatSize(s.GetUsedBytes()), retention, formatAge(s.GetOldestAge().AsDuration()), formatLimit(s))
	}
	return t
}

func formatAge(age time.Duration) string {
	switch {
	case age == 0:
		return "-"
	case age < time.Hour:
		return settings.FormatDuration(age)
	default:
		return settings.FormatDuration(age.Round(time.Minute))
	}
}

func formatLimit(s *gatewayv1.StoreRetention) string {
	switch s.GetLimitedBy() {
	case gatewayv1.RetentionLimit_RETENTION_LIMIT_DISK:
		return "disk space"
	case gatewayv1.RetentionLimit_RETENTION_LIMIT_SIZE:
		return "size limit of " + settings.Bytes(s.GetMaxBytes()).String()
	default:
		return "retention"
	}
}

func formatSize(bytes int64) string {
	if bytes < 1<<30 {
		return formatMiB(bytes)
	}
	return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
}
