package diagnosecmd

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/backend"
	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/internal/textfile"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/security/certificate"
)

const (
	// maxBackendRange is the longest range that the Diagnose method accepts.
	maxBackendRange = 24 * time.Hour
	// storageDelay is the age below which telemetry may not have reached a backend.
	storageDelay = 30 * time.Second
)

// backendFlags selects the backends that diagnose reads. Only the command line sets them, because
// "clickhouse" in the environment or the configuration file is the storage of Triflow itself.
type backendFlags struct {
	Jaeger     settings.URL `env:"-" placeholder:"URL" help:"Read traces from Jaeger, such as http://jaeger:16686."`
	Tempo      settings.URL `env:"-" placeholder:"URL" help:"Read traces from Tempo, such as http://tempo:3200."`
	ClickHouse settings.URL `env:"-" name:"clickhouse" placeholder:"DSN" help:"Read the tables of the Collector's ClickHouse exporter, such as http://user:password@clickhouse:8123/otel."`
	Prometheus settings.URL `env:"-" placeholder:"URL" help:"Read metrics from Prometheus, such as http://prometheus:9090."`
}

// selected returns the backends whose flags are on the command line. Prometheus is last.
func (f backendFlags) selected(explicit map[string]bool) (endpoints []backend.Endpoint) {
	for _, e := range []backend.Endpoint{
		{Kind: backend.Jaeger, URL: f.Jaeger},
		{Kind: backend.Tempo, URL: f.Tempo},
		{Kind: backend.ClickHouse, URL: f.ClickHouse},
		{Kind: backend.Prometheus, URL: f.Prometheus},
	} {
		if explicit[strings.ToLower(string(e.Kind))] {
			endpoints = append(endpoints, e)
		}
	}
	return endpoints
}

// unreadWarning names the flags that would add the given signals.
func unreadWarning(signals []string) string {
	flags := map[string]string{"traces": "--jaeger, --tempo or --clickhouse", "logs": "--clickhouse", "metrics": "--prometheus or --clickhouse"}

	var parts []string
	for _, signal := range signals {
		parts = append(parts, fmt.Sprintf("%s (%s)", signal, flags[signal]))
	}
	return "not read, so causes may be less specific: " + strings.Join(parts, ", ")
}

// backendRange returns the range to read, in whole seconds. end may be zero.
func backendRange(start, end, now time.Time) (backend.Range, error) {
	if latest := now.Add(-storageDelay); end.IsZero() || end.After(latest) {
		end = latest
	}

	r := backend.Range{Start: start.Truncate(time.Second), End: end.Truncate(time.Second)}

	switch length := r.End.Sub(r.Start); {
	case start.IsZero():
		return r, errors.New("--start is required with a backend, as in --start now-2h")
	case length <= 0:
		return r, fmt.Errorf("--start must be before --end and more than %v ago, got %s", storageDelay, r)
	case length > maxBackendRange:
		return r, fmt.Errorf("--end must be at most %.0f hours after --start, got %s", maxBackendRange.Hours(), r)
	}
	return r, nil
}

// addCredentials applies the flags that are on the command line. Values from the environment and the
// configuration file are meant for a Triflow server.
func addCredentials(endpoints []backend.Endpoint, flags cli.ClientFlags, explicit map[string]bool) (err error) {
	for i := range endpoints {
		if explicit["tenant"] {
			endpoints[i].Tenant = flags.Tenant
		}
		if explicit["ca-file"] {
			if endpoints[i].RootCAs, err = certificate.LoadCAPool(textfile.ReadUnchecked, flags.CAFile); err != nil {
				return fmt.Errorf("--ca-file: %w", err)
			}
		}
	}
	if !explicit["token-file"] {
		return nil
	}

	token, err := textfile.Read(flags.TokenFile)
	if err != nil {
		return fmt.Errorf("--token-file: %w", err)
	}

	words := strings.Fields(string(token))
	if len(words) != 1 {
		return fmt.Errorf("--token-file must contain one token, got %d words", len(words))
	}
	return addToken(endpoints, words[0])
}

// addToken gives the token to only one host: that of the first backend without credentials in its URL.
func addToken(endpoints []backend.Endpoint, token string) error {
	var recipient *url.URL

	for i, e := range endpoints {
		u, err := url.Parse(string(e.URL))
		if err != nil || u.User != nil || e.Kind == backend.ClickHouse {
			continue
		}

		if recipient == nil {
			recipient = u
		}
		if u.Scheme == recipient.Scheme && u.Host == recipient.Host {
			endpoints[i].Token = token
		}
	}
	if recipient == nil {
		return errors.New("--token-file requires a valid URL of Jaeger, Tempo or Prometheus that has no credentials")
	}
	return nil
}
