package remediation

import (
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/services/remediation/internal/action/kube"
	"github.com/triflow/triflow/services/remediation/internal/action/webhook"
	"github.com/triflow/triflow/services/remediation/internal/notify"
	"github.com/triflow/triflow/services/remediation/internal/planner"
)

// Config configures planning, actions and notifications.
type Config struct {
	Playbooks    string         `name:"playbooks" help:"YAML file or directory of playbooks that take precedence over the built-in ones. It is reloaded when it changes."`
	PollInterval time.Duration  `name:"poll-interval" default:"500ms" help:"How often incidents are polled (100ms to 1m)."`
	StepTimeout  time.Duration  `name:"step-timeout" default:"2m" help:"Timeout for one step or its undo, including retries (1s to 10m)."`
	Planner      planner.Config `embed:""`
	Kube         kube.Config    `embed:""`
	Webhook      webhook.Config `embed:""`
	Notify       notify.Config  `embed:"" prefix:"notify-"`
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	return errors.Join(
		settings.CheckRange("remediation.poll-interval", c.PollInterval, 100*time.Millisecond, time.Minute),
		settings.CheckRange("remediation.step-timeout", c.StepTimeout, time.Second, 10*time.Minute),
		c.Planner.Validate(), c.Kube.Validate(), c.Webhook.Validate(), c.Notify.Validate(),
	)
}
