package periodic

import (
	"context"
	"log/slog"
)

// Task logs when a repeated operation starts failing and when it recovers. It is not safe for
// concurrent use.
type Task struct {
	Name    string
	failing bool
}

// Report records the result of one attempt. Errors after ctx is done are ignored.
func (d *Task) Report(ctx context.Context, log *slog.Logger, err error) {
	switch {
	case err != nil && !d.failing && ctx.Err() == nil:
		d.failing = true
		log.Warn("task failed, retrying", "task", d.Name, "error", err)
	case err == nil && d.failing:
		d.failing = false
		log.Info("task recovered", "task", d.Name)
	}
}
