package remediation

import (
	"errors"
	"net/url"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
)

// Secret is a string that is redacted when printed, logged or encoded.
type Secret string

// String returns "***", or "" for an empty secret.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "***"
}

// GoString redacts the secret from %#v.
func (s Secret) GoString() string { return s.String() }

// MarshalText redacts the secret from JSON, YAML and slog.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Config configures playbooks, approval and execution.
type Config struct {
	Playbooks       string        `name:"playbooks" help:"YAML file of playbooks that take precedence over the built-in ones."`
	PollInterval    time.Duration `name:"poll-interval" default:"2s" help:"How often incidents are polled (100ms to 1m)."`
	ApprovalTimeout time.Duration `name:"approval-timeout" default:"1h" help:"Time after which an unapproved plan expires (1m to 168h)."`
	Cooldown        time.Duration `name:"cooldown" default:"10m" help:"Minimum time between plans for the same service (0s to 24h)."`
	MaxPending      int           `name:"max-pending" default:"20" help:"Maximum unfinished plans per tenant (1 to 1000). No plans are proposed at the limit."`
	StepTimeout     time.Duration `name:"step-timeout" default:"30s" help:"Timeout for one step, including retries (1s to 10m)."`
	WebhookURL      string        `name:"webhook-url" help:"URL available to playbooks as webhook_url. Its host is added to the allowlist."`
	WebhookSecret   Secret        `name:"webhook-secret" help:"HMAC-SHA256 key for signing webhook requests. Requests are unsigned if empty."`
	WebhookAllow    []string      `name:"webhook-allow" help:"Allowlist of webhook host names, IP addresses and CIDR ranges. Private addresses must be listed by address or range."`
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	errs := []error{
		settings.CheckRange("remediation.poll-interval", c.PollInterval, 100*time.Millisecond, time.Minute),
		settings.CheckRange("remediation.approval-timeout", c.ApprovalTimeout, time.Minute, 168*time.Hour),
		settings.CheckRange("remediation.cooldown", c.Cooldown, 0, 24*time.Hour),
		settings.CheckRange("remediation.max-pending", c.MaxPending, 1, 1000),
		settings.CheckRange("remediation.step-timeout", c.StepTimeout, time.Second, 10*time.Minute),
	}
	if c.WebhookURL != "" {
		if u, err := url.Parse(c.WebhookURL); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
			errs = append(errs, errors.New("remediation.webhook-url must be an http or https URL with a host and no credentials"))
		}
	}
	return errors.Join(errs...)
}
