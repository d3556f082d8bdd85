package remediation

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/security/origin"
	"github.com/triflow/triflow/services/remediation/internal/action/kube"
	"github.com/triflow/triflow/services/remediation/internal/action/webhook"
	"github.com/triflow/triflow/services/remediation/internal/notify"
	"github.com/triflow/triflow/services/remediation/internal/planner"
)

const (
	// pollInterval is the time between polls for incidents.
	pollInterval = 500 * time.Millisecond
	// stepTimeout limits one step or its undo, including retries.
	stepTimeout = 2 * time.Minute
)

// Config configures planning, actions and notifications. Its flags have their full names, because the
// flags of notifications omit the name of the service.
type Config struct {
	Playbooks            string         `name:"remediation-playbooks" help:"YAML file or directory of playbooks that take precedence over the built-in ones. It is reloaded when it changes."`
	AllowUnauthenticated bool           `name:"remediation-allow-unauthenticated" help:"Allow Kubernetes and webhook actions although anyone who can reach a non-loopback address can send telemetry that causes plans."`
	Planner              planner.Config `embed:"" prefix:"remediation-"`
	Kube                 kube.Config    `embed:"" prefix:"remediation-"`
	Webhook              webhook.Config `embed:"" prefix:"remediation-"`
	Notify               notify.Config  `embed:"" prefix:"notify-"`
}

// CheckExposure returns an error if actions are enabled and one of the unauthenticated listen
// addresses, keyed by flag name, is not a loopback address.
func (c Config) CheckExposure(addresses map[string]string) error {
	if c.AllowUnauthenticated || len(c.Kube.Namespaces)+len(c.Webhook.Allow) == 0 {
		return nil
	}

	for _, flag := range slices.Sorted(maps.Keys(addresses)) {
		if origin.IsExposed(addresses[flag]) {
			return fmt.Errorf("remediation actions are enabled, but --%s=%s is reachable without authentication; "+
				"set --auth-file, listen on a loopback address, or set --remediation-allow-unauthenticated", flag, addresses[flag])
		}
	}
	return nil
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	return errors.Join(c.Planner.Validate(), c.Kube.Validate(), c.Webhook.Validate(), c.Notify.Validate())
}
