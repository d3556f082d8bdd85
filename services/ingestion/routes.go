package ingestion

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// routes is what the file of ingestion.routes says: pipelines, and the OTLP backends that they may lead to beside our own
// services.
type routes struct {
	Destinations []destination `yaml:"destinations"`
	Pipelines    yaml.Node     `yaml:"pipelines"`

	signals [3]bool // that have pipelines
	text    []byte  // of the pipelines
	names   []string
	lookup  lookup
}

// lookup gives the value of a variable.
type lookup = func(name string) (value string, ok bool)

// destination is a set of OTLP backends that stand in for one another.
type destination struct {
	export.Config `yaml:",inline"`
	// MaxBehindBytes is how far it may fall behind in each log before the oldest is passed over; 0 is half of the log.
	MaxBehindBytes int64 `yaml:"max_behind_bytes"`
	// Split bounds what one request to it has.
	Split split `yaml:"split"`
}

// split is how large a request may be; one that is larger is cut up. With 0 items there is no such bound, 0 bytes are
// defaultSplit.
type split struct {
	Items int `yaml:"items"`
	Bytes int `yaml:"bytes"`
}

const (
	// defaultSplit is what servers of gRPC take by default.
	defaultSplit = 4 << 20
	leastSplit   = 1 << 10
)

func (s split) faults(path string) (faults []error) {
	if s.Items < 0 {
		faults = append(faults, fmt.Errorf("%s.items: %d, want 0 or more", path, s.Items))
	}
	if s.Bytes != 0 && s.Bytes < leastSplit {
		faults = append(faults, fmt.Errorf("%s.bytes: %d, want 0 or at least %d", path, s.Bytes, leastSplit))
	}
	return faults
}

func (s split) bounds() otlp.Bounds {
	return otlp.Bounds{Items: s.Items, Bytes: cmp.Or(s.Bytes, defaultSplit)}
}

// routes reads a text, or gives every fault of it.
func (s *Service) routes(text []byte) (*routes, error) {
	r, err := parseRoutes(text, s.deps.LookupEnv)
	for i, to := range r.destinations() {
		if to.MaxBehindBytes > s.cfg.mostBehind() {
			err = errors.Join(err, fmt.Errorf("destinations[%d].max_behind_bytes: %d, want at most %d, from where on requests would be refused for its sake",
				i, to.MaxBehindBytes, s.cfg.mostBehind()))
		}
	}
	return r, err
}

// destinations gives those of r, which may be nil.
func (r *routes) destinations() []destination {
	if r == nil {
		return nil
	}
	return r.Destinations
}

// mostBehind is how many bytes a destination may be behind before the log sheds load.
func (c *Config) mostBehind() int64 { return int64(0.9 * c.ShedFrom * float64(c.WALBytes)) }

func parseRoutes(text []byte, lookup lookup) (*routes, error) {
	r := &routes{lookup: lookup}
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(r); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	var faults []error
	for i, to := range r.Destinations {
		path := fmt.Sprintf("destinations[%d]", i)
		if to.Name == pipeline.Service || slices.Contains(r.names, to.Name) {
			faults = append(faults, fmt.Errorf("%s.name: %q, want one that nobody else has", path, to.Name))
		}
		if to.MaxBehindBytes < 0 {
			faults = append(faults, fmt.Errorf("%s.max_behind_bytes: %d, want 0 or more", path, to.MaxBehindBytes))
		}
		faults = append(faults, to.Split.faults(path+".split")...)
		if err := to.config(otlp.SignalTraces).Validate(); err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", path, err))
		}
		r.names = append(r.names, to.Name)
	}
	var err error
	if r.Pipelines.IsZero() {
		return r, errors.Join(faults...)
	}
	if r.text, err = yaml.Marshal(map[string]*yaml.Node{"pipelines": &r.Pipelines}); err != nil {
		return nil, errors.Join(append(faults, err)...)
	}
	if _, err := pipeline.Load(r.text, r.names, r.lookup); err != nil {
		return nil, errors.Join(append(faults, err)...)
	}
	var of []struct {
		Signal string `yaml:"signal"`
	}
	faults = append(faults, r.Pipelines.Decode(&of))
	for _, p := range of {
		for s := range r.signals {
			r.signals[s] = r.signals[s] || otlp.Signal(s).String() == p.Signal
		}
	}
	return r, errors.Join(faults...)
}

// edition compiles the pipelines of a signal, for each destination anew.
func (r *routes) edition(signal otlp.Signal) (*edition, error) {
	e := &edition{routes: r, sets: map[string]*pipeline.Set{}}
	if !r.signals[signal] {
		return e, nil
	}
	for _, to := range append([]string{pipeline.Service}, r.names...) {
		set, err := pipeline.Load(r.text, r.names, r.lookup)
		if err != nil {
			return nil, err
		}
		e.sets[to] = set
	}
	return e, nil
}

// links are the destinations beside its owner that a signal may go to.
func (r *routes) links(signal otlp.Signal) []destination {
	if !r.signals[signal] {
		return nil
	}
	return r.Destinations
}

// config is how the destination takes a signal.
func (d destination) config(signal otlp.Signal) export.Config {
	c := d.Config
	c.Signal = signalOf(signal)
	// Nothing is joined to more than it would be split at.
	c.Join.Items, c.Join.Bytes = lesser(c.Join.Items, d.Split.Items), lesser(c.Join.Bytes, d.Split.Bytes)
	return c
}

// lesser is the lesser of two bounds, of which 0 is none.
func lesser(a, b int) int {
	switch {
	case a == 0:
		return b
	case b == 0:
		return a
	}
	return min(a, b)
}
