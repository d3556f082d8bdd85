// Package disktest provides a disk budget for the tests of telemetry stores.
package disktest

import (
	"log/slog"
	"time"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

// LowBudget returns the budget of a volume whose free space stays just above the headroom. After
// Update, it asks each store of a test to delete all that it may.
func LowBudget(now func() time.Time) *diskspace.Budget {
	volume := diskspace.Usage{TotalBytes: 1 << 40}
	volume.FreeBytes = volume.HeadroomBytes() + 1

	return diskspace.NewBudget(func() diskspace.Usage { return volume }, now, slog.New(slog.DiscardHandler))
}
