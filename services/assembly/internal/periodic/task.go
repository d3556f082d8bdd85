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
func (t *Task) Report(ctx context.Context, log *slog.Logger, err error) {
	switch {
	case err != nil && !t.failing && ctx.Err() == nil:
		t.failing = true
		log.Warn("task failed, retrying", "task", t.Name, "error", err)
	case err == nil && t.failing:
		t.failing = false
		log.Info("task recovered", "task", t.Name)
	}
}
