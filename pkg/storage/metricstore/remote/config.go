package remote

import (
	"errors"
	"fmt"
	"net/url"

	"github.com/triflow/triflow/pkg/config/settings"
)

// Config selects the backend.
type Config struct {
	WriteURL settings.Secret `name:"write-url" placeholder:"URL" help:"Prometheus remote write endpoint that receives all series: http[s]://[USER:PASSWORD@]HOST:9090/api/v1/write."`
	QueryURL settings.Secret `name:"query-url" placeholder:"URL" help:"Base URL of the Prometheus query API of the same backend: http[s]://[USER:PASSWORD@]HOST:9090. Required with remote-write-url."`
	CAFile   string          `name:"ca-file" placeholder:"FILE" help:"CA bundle for the remote write and query URLs. Defaults to the system's roots."`
}

// Enabled reports whether a backend is configured.
func (c Config) Enabled() bool { return c.WriteURL != "" || c.QueryURL != "" }

// Validate returns an error that lists every invalid field. Field names start with prefix.
func (c Config) Validate(prefix string) error {
	if !c.Enabled() {
		return nil
	}
	return errors.Join(checkURL(prefix+"write-url", c.WriteURL), checkURL(prefix+"query-url", c.QueryURL))
}

// checkURL does not quote the value, which may contain a password.
func checkURL(name string, value settings.Secret) error {
	u, err := url.Parse(string(value))
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		return fmt.Errorf("%s must be an http or https URL", name)
	}

	return nil
}
