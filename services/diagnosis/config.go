package diagnosis

import (
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
)

// Config configures incident detection and root cause ranking.
type Config struct {
	PollInterval          time.Duration `name:"poll-interval" default:"1s" help:"How often anomalies are polled (100ms to 1m)."`
	Threshold             float64       `name:"threshold" default:"6" help:"Minimum score for an anomaly to count as a symptom (1 to 100)."`
	CombinedScore         float64       `name:"combined-score" default:"15" help:"Total score at which two or more related symptoms open an incident (threshold to 1000)."`
	SingleAnomalyScore    float64       `name:"single-anomaly-score" default:"10" help:"Score at which a single symptom opens an incident (threshold to 1000)."`
	SingleAnomalyDuration time.Duration `name:"single-anomaly-duration" default:"30s" help:"How long a single symptom must last to open an incident (0s to 10m)."`
	GroupWindow           time.Duration `name:"group-window" default:"2m" help:"Maximum time between the starts of symptoms that are grouped together (1s to 1h)."`
	ResolveTimeout        time.Duration `name:"resolve-timeout" default:"1m" help:"Time without an active symptom after which an incident is resolved (1s to 1h)."`
	MaxCauses             int           `name:"max-causes" default:"5" help:"Maximum causes listed per incident (1 to 50)."`
	MaxIncidents          int           `name:"max-incidents" default:"1000" help:"Maximum stored incidents per tenant (10 to 1000000). The oldest are deleted first."`
}

// Validate returns an error that lists every out-of-range field.
func (c Config) Validate() error {
	return errors.Join(
		settings.CheckRange("diagnosis.poll-interval", c.PollInterval, 100*time.Millisecond, time.Minute),
		settings.CheckRange("diagnosis.threshold", c.Threshold, 1, 100),
		settings.CheckRange("diagnosis.combined-score", c.CombinedScore, c.Threshold, 1000),
		settings.CheckRange("diagnosis.single-anomaly-score", c.SingleAnomalyScore, c.Threshold, 1000),
		settings.CheckRange("diagnosis.single-anomaly-duration", c.SingleAnomalyDuration, 0, 10*time.Minute),
		settings.CheckRange("diagnosis.group-window", c.GroupWindow, time.Second, time.Hour),
		settings.CheckRange("diagnosis.resolve-timeout", c.ResolveTimeout, time.Second, time.Hour),
		settings.CheckRange("diagnosis.max-causes", c.MaxCauses, 1, 50),
		settings.CheckRange("diagnosis.max-incidents", c.MaxIncidents, 10, 1_000_000),
	)
}
