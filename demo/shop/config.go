package shop

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/security/origin"
)

// Load limits in requests per second. Above maxRate, the load generator and the services compete
// for CPU and the simulated latencies become unrealistic.
const (
	minRate = 0.1
	maxRate = 2000
)

// Config configures the demo shop.
type Config struct {
	Endpoint       string          `name:"endpoint" default:"127.0.0.1:4317" placeholder:"HOST:PORT" help:"OTLP/gRPC endpoint to send telemetry to, without TLS."`
	ControlAddress string          `name:"control-address" default:"127.0.0.1:7070" placeholder:"HOST:PORT" help:"Listen address of the control API for faults and operations. Port 0 selects a free port."`
	AllowedHosts   []string        `name:"allowed-hosts" placeholder:"HOST" help:"Host names, besides localhost, that requests to the control API on a loopback address may use. * allows all."`
	Rate           float64         `name:"rate" default:"20" help:"User requests per second, 0.1 to 2000."`
	Fault          string          `name:"fault" default:"" help:"Fault to inject: bad-deploy, slow-leaf, failing-service, saturation, lost-context, retry-storm or one-customer. Empty disables injection."`
	FaultTarget    string          `name:"fault-target" default:"" help:"Service to inject the fault into. The default depends on the fault."`
	FaultAfter     time.Duration   `name:"fault-after" default:"1m" help:"Delay before injecting the fault, 0s to 24h."`
	WebhookSecret  settings.Secret `name:"webhook-secret" help:"Secret that verifies remediation webhooks. Without it, they are rejected."`
	Seed           uint64          `name:"seed" default:"1" help:"Random seed for latencies and generated requests."`
}

// Validate returns all configuration errors, joined.
func (c Config) Validate() error {
	errs := []error{origin.ValidateHosts(c.AllowedHosts)}
	if err := checkAddress(c.Endpoint); err != nil {
		errs = append(errs, fmt.Errorf("endpoint %w", err))
	}
	if err := checkAddress(c.ControlAddress); err != nil {
		errs = append(errs, fmt.Errorf("control-address %w", err))
	}
	// The negated form also rejects NaN.
	if !(c.Rate >= minRate && c.Rate <= maxRate) {
		errs = append(errs, fmt.Errorf("rate must be between %v and %v per second, got %v", minRate, maxRate, c.Rate))
	}
	if c.FaultAfter < 0 || c.FaultAfter > 24*time.Hour {
		errs = append(errs, fmt.Errorf("fault-after must be between 0s and 24h, got %v", c.FaultAfter))
	}
	if c.Fault != "" {
		if _, err := resolveTarget(Kind(c.Fault), c.FaultTarget); err != nil {
			errs = append(errs, err)
		}
	} else if c.FaultTarget != "" {
		errs = append(errs, fmt.Errorf("fault-target %q requires fault to be set", c.FaultTarget))
	}
	return errors.Join(errs...)
}

func checkAddress(a string) error {
	if _, port, err := net.SplitHostPort(a); err != nil || port == "" {
		return fmt.Errorf("must be host:port, got %q", a)
	}
	return nil
}
