package series

import "github.com/triflow/triflow/pkg/rca/symptom"

const (
	// busyUtilization is the utilization at which work waits as long as it runs (M/M/1).
	busyUtilization = 0.5
	// idleUtilization is the utilization below which almost no work waits.
	idleUtilization = 0.1
	// minCPUGrowth is the factor from which an increase matters below busyUtilization: requests
	// compute for much longer, or the process has reached a limit that the metric does not show.
	minCPUGrowth = 2.5
)

// hasSpareCPU reports whether p is a CPU utilization that remains too low to delay requests.
func (p *Prepared) hasSpareCPU(before, during float64) bool {
	if p.Kind != symptom.CPU || p.Harmful != Up {
		return false
	}
	name, utilization := split(p.Name), during
	switch {
	case name.has("throttled throttling steal pressure"):
		return false
	case p.Unit == "%" || name.has("percent pct"):
		utilization /= 100
	case !name.has("utilization eventloop+time event+loop+time"):
		return false // the capacity is unknown
	}
	// Other utilizations may be relative to all cores of a host, of which a process can use few.
	ownCapacity := name.has("limit eventloop event+loop")
	return ownCapacity && utilization < idleUtilization || utilization < busyUtilization && during < minCPUGrowth*before
}
