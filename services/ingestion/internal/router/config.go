package router

import (
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/internal/strictyaml"
	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
)

// config is the parsed ingestion.routes setting: pipelines and external OTLP destinations. The zero
// value sends everything unmodified to the consuming services.
type config struct {
	Destinations []destination `yaml:"destinations"`
	Pipelines    yaml.Node     `yaml:"pipelines"`
	// DiscardBacklog names the destinations that may be removed although they have a backlog.
	DiscardBacklog []string `yaml:"discard_backlog"`

	hasPipelines  [3]bool // by signal
	pipelinesYAML []byte
	names         []string
	lookup        lookupFunc
}

type lookupFunc = func(name string) (value string, ok bool)

// destination is a group of interchangeable OTLP endpoints.
type destination struct {
	export.Config `yaml:",inline"`
	// MaxBacklogBytes is the backlog per signal above which the oldest records are skipped. It
	// defaults to half the WAL size.
	MaxBacklogBytes int64       `yaml:"max_backlog_bytes"`
	Split           splitConfig `yaml:"split"`
}

// splitConfig limits the size of an exported request. Zero Items means unlimited, and zero Bytes
// means defaultSplitBytes.
type splitConfig struct {
	Items int `yaml:"items"`
	Bytes int `yaml:"bytes"`
}

const (
	// defaultSplitBytes is the default message size limit of gRPC servers.
	defaultSplitBytes = 4 << 20
	minSplitBytes     = 1 << 10
)

func (s splitConfig) validate(path string) (errs []error) {
	if s.Items < 0 {
		errs = append(errs, fmt.Errorf("%s.items must not be negative, got %d", path, s.Items))
	}
	if s.Bytes != 0 && s.Bytes < minSplitBytes {
		errs = append(errs, fmt.Errorf("%s.bytes must be 0 or at least %d, got %d", path, minSplitBytes, s.Bytes))
	}
	return errs
}

func (s splitConfig) bounds() otlp.Limits {
	limits := otlp.Limits{Items: s.Items, Bytes: s.Bytes}
	if limits.Bytes == 0 {
		limits.Bytes = defaultSplitBytes
	}
	return limits
}

// parse parses and validates a routes file. The error lists every problem.
func (o *Options) parse(text []byte) (*config, error) {
	cfg, err := parseConfig(text, o.LookupEnv)
	if cfg == nil {
		return nil, err
	}

	for i, dest := range cfg.Destinations {
		if dest.MaxBacklogBytes > o.backlogLimit() {
			err = errors.Join(err, fmt.Errorf("destinations[%d].max_backlog_bytes must be at most %d to stay below the load shedding threshold, got %d",
				i, o.backlogLimit(), dest.MaxBacklogBytes))
		}
	}
	return cfg, err
}

// backlogLimit returns the largest backlog, in bytes, that does not cause load shedding.
func (o *Options) backlogLimit() int64 { return int64(0.9 * o.LoadShedThreshold * float64(o.WALBytes)) }

func parseConfig(text []byte, lookup lookupFunc) (*config, error) {
	// An empty condition would match everything, and an empty mask nothing. Package pipeline does not check
	// this, because it also loads the stored versions that the WAL still needs.
	nonEmptyFields := []string{"match", "when", "conditions", "drop", "keep", "keys", "patterns", "tenant_header"}

	cfg := &config{lookup: lookup}
	if err := strictyaml.Unmarshal(text, cfg, nonEmptyFields...); err != nil {
		return nil, err
	}
	var errs []error
	for i, dest := range cfg.Destinations {
		path := fmt.Sprintf("destinations[%d]", i)
		if dest.Name == pipeline.DefaultDestination || slices.Contains(cfg.names, dest.Name) {
			errs = append(errs, fmt.Errorf("%s.name %q is already in use", path, dest.Name))
		}
		if dest.MaxBacklogBytes < 0 {
			errs = append(errs, fmt.Errorf("%s.max_backlog_bytes must not be negative, got %d", path, dest.MaxBacklogBytes))
		}

		errs = append(errs, dest.Split.validate(path+".split")...)
		if err := dest.exportConfig(otlp.SignalTraces).Validate(); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", path, err))
		}

		cfg.names = append(cfg.names, dest.Name)
	}
	var err error
	if cfg.Pipelines.IsZero() {
		return cfg, errors.Join(errs...)
	}
	if cfg.pipelinesYAML, err = yaml.Marshal(map[string]*yaml.Node{"pipelines": &cfg.Pipelines}); err != nil {
		return nil, errors.Join(append(errs, err)...)
	}
	if _, err := pipeline.Load(cfg.pipelinesYAML, cfg.names, cfg.lookup); err != nil {
		return nil, errors.Join(append(errs, err)...)
	}
	var pipelines []struct {
		Signal string `yaml:"signal"`
	}
	errs = append(errs, cfg.Pipelines.Decode(&pipelines))
	for _, p := range pipelines {
		for s := range cfg.hasPipelines {
			cfg.hasPipelines[s] = cfg.hasPipelines[s] || otlp.Signal(s).String() == p.Signal
		}
	}
	return cfg, errors.Join(errs...)
}

// compile builds a separate pipeline set for each destination of a signal.
func (cfg *config) compile(signal otlp.Signal) (*pipelineVersion, error) {
	e := &pipelineVersion{config: cfg, sets: map[string]*pipeline.Set{}}
	if !cfg.hasPipelines[signal] {
		return e, nil
	}

	for _, dest := range append([]string{pipeline.DefaultDestination}, cfg.names...) {
		set, err := pipeline.Load(cfg.pipelinesYAML, cfg.names, cfg.lookup)
		if err != nil {
			return nil, err
		}

		e.sets[dest] = set
	}
	return e, nil
}

// masks reports whether a pipeline of the signal masks or hashes, also in syntax that no longer
// compiles. It returns true if the pipelines cannot be read.
func (cfg *config) masks(signal otlp.Signal) bool {
	var file struct {
		Pipelines []struct {
			Signal string
			Stages []map[string]map[string]any
		}
	}
	if err := yaml.Unmarshal(cfg.pipelinesYAML, &file); err != nil {
		return true
	}

	for _, p := range file.Pipelines {
		if p.Signal != signal.String() {
			continue
		}

		for _, stage := range p.Stages {
			if stage["mask"] != nil || stage["transform"]["hash"] != nil {
				return true
			}
		}
	}
	return false
}

// destinationsFor returns the external destinations that a signal can be routed to.
func (cfg *config) destinationsFor(signal otlp.Signal) []destination {
	if !cfg.hasPipelines[signal] {
		return nil
	}
	return cfg.Destinations
}

func (d destination) exportConfig(signal otlp.Signal) export.Config {
	c := d.Config
	c.Signal = queue.ProtoSignal(signal)
	// Merged requests must stay within the split limits.
	c.Batch.Items, c.Batch.Bytes = minLimit(c.Batch.Items, d.Split.Items), minLimit(c.Batch.Bytes, d.Split.Bytes)
	return c
}

// minLimit returns the smaller of two limits, where 0 means unlimited.
func minLimit(a, b int) int {
	if a == 0 {
		return b
	}
	if b == 0 {
		return a
	}
	return min(a, b)
}
