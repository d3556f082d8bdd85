// Package app reads app.yaml, the description of a lab application. test/lab/README.md documents the format.
package app

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"go.yaml.in/yaml/v3"
)

// maxProcesses keeps the addresses of all hosts in one /24 network.
const maxProcesses = 200

var (
	hostName     = regexp.MustCompile(`^[a-z][a-z0-9.-]*$`)
	variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

// App is an application with its events. All scripts are in Bash.
type App struct {
	// Dir is the absolute path of the directory with app.yaml.
	Dir string `yaml:"-"`
	// Sealed is true if the recording is reserved for a final evaluation.
	Sealed bool

	// Requires lists the programs that Install needs on the machine.
	Requires []string
	// Packages lists conda-forge packages as name=version.
	Packages []string
	// Install is a script that adds to /srv/opt, with network access.
	Install string
	// Seed is a script that fills /srv/data.
	Seed string

	// Env applies to all processes and scripts except Install.
	Env       map[string]string
	Processes []Process
	// Rate is the mean number of operations per second.
	Rate   float64
	Events []Event
}

// Process is a supervised program.
type Process struct {
	Name string
	// Host and Service default to Name.
	Host, Service string
	Command       string
	Env           map[string]string
	// Port is the TCP port on which the process listens once it has started, or 0.
	Port int
	// Ready is an optional script that succeeds once the process can serve.
	Ready string
	// Proxied routes the connections to Port through Toxiproxy.
	Proxied bool
	// Manual is true if only events start the process.
	Manual bool
}

// Event is a fault or, without entities, a harmless change.
type Event struct {
	Name string
	// Entities and Kinds list the accepted answers.
	Entities, Kinds []string
	// SecondEntities lists the accepted answers for an independent fault at the same time.
	SecondEntities   []string `yaml:"second_entities"`
	Description, Fix string
	// Source refers to a report of this problem by users of the software.
	Source string
	// Inject and Revert are scripts.
	Inject, Revert string
	// Hold overrides the default time between the two scripts.
	Hold time.Duration
}

// IsFault reports whether the event is meant to cause harm.
func (e Event) IsFault() bool { return len(e.Entities) > 0 }

// Load reads and validates dir/app.yaml. An error names the invalid field.
func Load(dir string) (*App, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}

	file, err := os.Open(filepath.Join(dir, "app.yaml"))
	if err != nil {
		return nil, err
	}
	defer file.Close()

	decoder := yaml.NewDecoder(file)
	decoder.KnownFields(true)

	a := &App{Dir: dir}
	if err := decoder.Decode(a); err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	if err := a.validate(); err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	return a, nil
}

// Name returns the name of the application's directory.
func (a *App) Name() string { return filepath.Base(a.Dir) }

func (a *App) validate() error {
	if a.Rate <= 0 {
		return fmt.Errorf("rate must be positive, got %v", a.Rate)
	}
	if len(a.Processes) == 0 || len(a.Processes) > maxProcesses {
		return fmt.Errorf("processes must have 1 to %d entries, got %d", maxProcesses, len(a.Processes))
	}

	pinned := regexp.MustCompile(`^[\w.-]+=\d`)
	for i, name := range a.Packages {
		if !pinned.MatchString(name) {
			return fmt.Errorf("packages[%d] must have the form name=version, got %q", i, name)
		}
	}
	return errors.Join(validateEnv(a.Env), a.validateProcesses(), a.validateEvents())
}

func (a *App) validateProcesses() error {
	names := map[string]bool{}
	listeners := map[string]string{}

	for _, p := range a.AllProcesses() {
		if err := p.validate(); err != nil {
			return fmt.Errorf("process %q: %w", p.Name, err)
		}
		if names[p.Name] {
			return fmt.Errorf("process %q: name is already used by another process or by the lab", p.Name)
		}

		address := fmt.Sprintf("%s:%d", p.Host, p.Port)
		if other, ok := listeners[address]; ok && p.Port != 0 {
			return fmt.Errorf("process %q: port %d of host %s is already used by %s", p.Name, p.Port, p.Host, other)
		}

		names[p.Name] = true
		listeners[address] = p.Name
	}
	return nil
}

func (p Process) validate() error {
	switch {
	case !hostName.MatchString(p.Name):
		return fmt.Errorf("name must match %s", hostName)
	case !hostName.MatchString(p.Host):
		return fmt.Errorf("host must match %s, got %q", hostName, p.Host)
	case p.Command == "":
		return errors.New("command is required")
	case p.Port < 0 || p.Port > 65535:
		return fmt.Errorf("port must be between 1 and 65535, got %d", p.Port)
	case p.Proxied && p.Port == 0:
		return errors.New("proxied requires port")
	}
	return validateEnv(p.Env)
}

func (a *App) validateEvents() error {
	names := map[string]bool{}

	for _, e := range a.Events {
		if err := e.validate(); err != nil {
			return fmt.Errorf("event %q: %w", e.Name, err)
		}
		if names[e.Name] {
			return fmt.Errorf("event %q: name is already used", e.Name)
		}

		names[e.Name] = true
	}
	return nil
}

func (e Event) validate() error {
	switch {
	case e.Name == "", e.Description == "", e.Inject == "":
		return errors.New("name, description and inject are required")
	case e.Hold < 0:
		return fmt.Errorf("hold must not be negative, got %v", e.Hold)
	case !e.IsFault() && len(e.Kinds)+len(e.SecondEntities) > 0:
		return errors.New("kinds and second_entities require entities")
	case !e.IsFault():
		return nil
	case len(e.Kinds) == 0, e.Fix == "", e.Revert == "":
		return errors.New("a fault requires kinds, fix and revert")
	}
	return nil
}

func validateEnv(env map[string]string) error {
	for name := range env {
		if !variableName.MatchString(name) {
			return fmt.Errorf("names in env must match %s, got %q", variableName, name)
		}
	}
	return nil
}
