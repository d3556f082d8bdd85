package remediation

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/services/remediation/internal/action/kube"
	"github.com/triflow/triflow/services/remediation/internal/action/webhook"
	"github.com/triflow/triflow/services/remediation/internal/notify"
	"github.com/triflow/triflow/services/remediation/internal/planner"
)

// Config configures planning, actions and notifications.
type Config struct {
	Playbooks            string         `name:"playbooks" help:"YAML file or directory of playbooks that take precedence over the built-in ones. It is reloaded when it changes."`
	PollInterval         time.Duration  `name:"poll-interval" default:"500ms" help:"How often incidents are polled (100ms to 1m)."`
	StepTimeout          time.Duration  `name:"step-timeout" default:"2m" help:"Timeout for one step or its undo, including retries (1s to 10m)."`
	AllowUnauthenticated bool           `name:"allow-unauthenticated" help:"Start with Kubernetes or webhook actions although anyone who can reach a non-loopback address can cause and approve plans."`
	Planner              planner.Config `embed:""`
	Kube                 kube.Config    `embed:""`
	Webhook              webhook.Config `embed:""`
	Notify               notify.Config  `embed:"" prefix:"notify-"`
}

// CheckExposure returns an error if actions are enabled and one of the unauthenticated listen
// addresses, keyed by flag name, is not a loopback address.
func (c Config) CheckExposure(addresses map[string]string) error {
	if c.AllowUnauthenticated || len(c.Kube.Namespaces)+len(c.Webhook.Allow) == 0 {
		return nil
	}
	for _, flag := range slices.Sorted(maps.Keys(addresses)) {
		host, _, _ := net.SplitHostPort(addresses[flag])
		if addresses[flag] != "" && host != "localhost" && !net.ParseIP(host).IsLoopback() {
			return fmt.Errorf("remediation actions are enabled, but --%s=%s is reachable without authentication; "+
				"set --auth-file, listen on a loopback address, or set --remediation-allow-unauthenticated", flag, addresses[flag])
		}
	}
	return nil
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	return errors.Join(
		settings.CheckRange("remediation.poll-interval", c.PollInterval, 100*time.Millisecond, time.Minute),
		settings.CheckRange("remediation.step-timeout", c.StepTimeout, time.Second, 10*time.Minute),
		c.Planner.Validate(), c.Kube.Validate(), c.Webhook.Validate(), c.Notify.Validate(),
	)
}
