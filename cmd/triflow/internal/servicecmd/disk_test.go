package servicecmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

func TestFormatVolumes(t *testing.T) {
	const gib = 1 << 30

	retention := durationpb.New(72 * time.Hour)
	text, err := formatVolumes([]*gatewayv1.Volume{
		{Service: "ingestion", Address: "10.0.0.3:7401", TotalBytes: 20 * gib, FreeBytes: gib / 2, Full: true},
		{Service: "logs", Address: "10.0.0.4:7404", Error: "timeout"},
		{Service: "all", TotalBytes: 40 * gib, FreeBytes: 3 * gib, BudgetBytes: 35 * gib, Stores: []*gatewayv1.StoreRetention{
			{Name: "logs", Retention: retention, LimitedBy: gatewayv1.RetentionLimit_RETENTION_LIMIT_RETENTION},
			{
				Name: "metrics", UsedBytes: 3 * gib, MaxBytes: 3 * gib, Retention: retention, OldestAge: durationpb.New(90 * time.Second),
				LimitedBy: gatewayv1.RetentionLimit_RETENTION_LIMIT_SIZE,
			},
			{
				Name: "traces", UsedBytes: 32 * gib, Retention: retention, OldestAge: durationpb.New(50*time.Hour + time.Second),
				LimitedBy: gatewayv1.RetentionLimit_RETENTION_LIMIT_DISK,
			},
		}},
	})

	require.EqualError(t, err, "logs at 10.0.0.4:7404 is unreachable: timeout")
	require.Equal(t, `ingestion at 10.0.0.3:7401
  Volume   20.0 GiB
  Free     512.0 MiB
  Warning  The disk is full. Enlarge the volume or remove other files.

all
  Volume  40.0 GiB
  Free    3.0 GiB
  Budget  35.0 GiB

  STORE    USED      RETENTION  OLDEST DATA  LIMITED BY
  logs     0.0 MiB   3d         -            retention
  metrics  3.0 GiB   3d         1m30s        size limit of 3GiB
  traces   32.0 GiB  3d         2d2h         disk space
`, text)
}
