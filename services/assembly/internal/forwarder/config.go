package forwarder

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/triflow/triflow/internal/strictyaml"
	"github.com/triflow/triflow/pkg/delivery/export"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// Config lists the destinations and bounds the backlog.
type Config struct {
	URLs       []string // failover endpoints of one destination, in order of priority
	ConfigFile string   // YAML file with further destinations
	MaxBytes   int64
	// DiscardBacklog names the removed destinations whose backlog may be discarded.
	DiscardBacklog []string
}

// defaultDestination names the destination configured by flags.
const defaultDestination = "forward"

// destinations returns the destinations from URLs and ConfigFile.
func (c *Config) destinations() (all []export.Config, err error) {
	if len(c.URLs) > 0 {
		dest := export.Config{Name: defaultDestination}
		for i, url := range c.URLs {
			e := export.Endpoint{URL: url, Priority: i}
			dest.Endpoints = append(dest.Endpoints, e)
		}

		dest.Signal = handoffv1.Signal_SIGNAL_TRACES
		if err := dest.Validate(); err != nil {
			return nil, fmt.Errorf("assembly.forward: %w", err)
		}

		all = append(all, dest)
	}
	if c.ConfigFile == "" {
		return all, nil
	}

	text, err := os.ReadFile(c.ConfigFile)
	if err != nil {
		return nil, fmt.Errorf("read assembly.forward-config-file: %w", err)
	}

	more, err := parseDestinations(text)
	if err != nil {
		return nil, fmt.Errorf("assembly.forward-config-file: %s: %w", c.ConfigFile, err)
	}
	return append(all, more...), nil
}

// parseDestinations parses a YAML file of destinations and returns all validation errors.
func parseDestinations(text []byte) ([]export.Config, error) {
	var file struct {
		Destinations []export.Config `yaml:"destinations"`
	}
	if err := strictyaml.Unmarshal(text, &file, "tenant_header"); err != nil {
		return nil, err
	}
	var errs []error
	if len(file.Destinations) == 0 {
		errs = append(errs, errors.New("destinations must not be empty"))
	}

	names := []string{defaultDestination}
	for i := range file.Destinations {
		dest := &file.Destinations[i]
		dest.Signal = handoffv1.Signal_SIGNAL_TRACES
		if slices.Contains(names, dest.Name) {
			errs = append(errs, fmt.Errorf("destinations[%d].name %q is already in use", i, dest.Name))
		}

		names = append(names, dest.Name)
		if err := dest.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("destinations[%d]: %w", i, err))
		}
	}
	return file.Destinations, errors.Join(errs...)
}
