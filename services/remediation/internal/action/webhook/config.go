package webhook

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/security/signature"
)

// Config configures the webhook action.
type Config struct {
	Allow  []string        `name:"webhook-allow" help:"Host names, IP addresses and CIDR ranges that webhook steps may call. Private addresses must be listed by address or range."`
	Secret settings.Secret `name:"webhook-secret" help:"Secret that signs the requests of webhook steps in the Standard Webhooks format. Required with an allowlist."`
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	_, err := c.key()
	errs := []error{err}
	for i, entry := range c.Allow {
		if _, err := netip.ParsePrefix(entry); err != nil && !isHost(entry) {
			errs = append(errs, fmt.Errorf("remediation.webhook-allow: entry %d must be a host name, IP address or CIDR range, without a scheme or port", i+1))
		}
	}
	return errors.Join(errs...)
}

func (c Config) key() (signature.Key, error) {
	key, err := signature.ParseKey(string(c.Secret))
	if err != nil && len(c.Allow) > 0 {
		return nil, fmt.Errorf("remediation.webhook-secret: %w", err)
	}
	return key, nil
}
