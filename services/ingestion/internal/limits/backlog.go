// Package limits supplies the admission controller with the inputs that require I/O: WAL
// utilization and shares of global rate limits.
package limits

import (
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
)

// BacklogMonitor reports WAL utilization to an admission controller for load shedding.
type BacklogMonitor struct {
	Controller *admission.Controller
	Queues     [3]*queue.Queue // by signal
	WALBytes   int64           // capacity of each queue

	released [3]uint64 // checkpoints of the consuming services at the previous Update
}

// Update measures each queue. elapsed is the time since the previous call.
func (m *BacklogMonitor) Update(elapsed time.Duration) {
	for i, q := range m.Queues {
		checkpoints := q.WAL().Checkpoints()
		primary, backlog, drained := checkpoints[0], int64(0), 0.0
		for _, c := range checkpoints {
			backlog = max(backlog, c.Bytes) // the slowest destination determines the WAL size
		}
		if primary.Records > 0 {
			drained = float64(primary.Released-m.released[i]) * float64(primary.Bytes) / float64(primary.Records)
		}

		m.released[i] = primary.Released
		size := float64(m.WALBytes)
		m.Controller.SetBacklog(otlp.Signal(i), min(1, float64(backlog)/size), drained/size/elapsed.Seconds())
	}
}
