package main

import (
	"context"
	"log/slog"
	"os"

	"github.com/triflow/triflow/cmd/triflow/internal/telemetry"
	"github.com/triflow/triflow/tilt/shop"
)

// shopCmd runs the demo shop as a separate process.
type shopCmd struct {
	shop.Config
}

// Run generates telemetry until ctx is canceled.
func (c *shopCmd) Run(ctx context.Context) error {
	s, err := shop.New(c.Config, telemetry.NewLogger(os.Stderr, slog.LevelInfo, "text"))
	if err != nil {
		return err
	}
	return s.Run(ctx)
}
