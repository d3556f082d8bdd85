// Package knowledge loads the YAML knowledge base of fault types and their symptoms.
package knowledge

import (
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// Kind names a fault type. Users can add types to the built-in ones.
type Kind string

// The fault types that code refers to. default.yaml defines all built-in types.
const (
	// Unknown means that no type has its defining evidence.
	Unknown        Kind = "unknown"
	Down           Kind = "down"
	Errors         Kind = "errors"
	SlowCode       Kind = "slow_code"
	CPU            Kind = "cpu"
	Memory         Kind = "memory"
	Disk           Kind = "disk"
	Queueing       Kind = "queueing"
	SlowDependency Kind = "slow_dependency"
	ConsumerLag    Kind = "consumer_lag"
	BadInstance    Kind = "bad_instance"
	BadNode        Kind = "bad_node"
	BadDeploy      Kind = "bad_deploy"
	BadConfig      Kind = "bad_config"
	Overload       Kind = "overload"
	RetryStorm     Kind = "retry_storm"
	LostContext    Kind = "lost_context"
	CrashLoop      Kind = "crash_loop"

	UnavailableDependency Kind = "unavailable_dependency"
	PoolExhaustion        Kind = "pool_exhaustion"
	DNSFailure            Kind = "dns_failure"
	FailingCheck          Kind = "failing_check"
	FailingProbe          Kind = "failing_probe"
	ImagePull             Kind = "image_pull"
	Unschedulable         Kind = "unschedulable"
	MissingReplicas       Kind = "missing_replicas"
	NodeNotReady          Kind = "node_not_ready"
)

// Base is a knowledge base. It is not modified after loading and is safe for concurrent use.
type Base struct {
	Symptoms []*Symptom `yaml:"symptoms"`
	Faults   []*Fault   `yaml:"faults"`
	// Metrics gives metrics their meaning.
	Metrics *semantics.Table `yaml:"-"`
	// Aliases maps the name or ID of an entity to that of another, which is the same thing.
	Aliases map[string]string `yaml:"-"`
}

// Symptom describes how a symptom counts as evidence.
type Symptom struct {
	Name fact.Symptom `yaml:"name"`
	// Description is a noun phrase, such as "high CPU usage".
	Description string `yaml:"description"`
	// Metric, if set, defines the symptom as a deviation of a metric with a matching name.
	Metric *regexp.Regexp `yaml:"metric"`
	// Text, if set, defines the symptom as a matching error, log record or event that is new or more
	// frequent.
	Text *wordmatch.Pattern `yaml:"text"`

	// Severity, if set, makes the symptom a bad state, which opens an incident without a baseline. It
	// is "info", "warning" or "critical". An info state is a notice, and explains no other symptoms.
	Severity string `yaml:"severity"`
	// For is the time for which records or events must match Text to be a bad state. Without Text, it
	// is the time for which the states of an entity's metrics must last together.
	For time.Duration `yaml:"for"`
	// Every, if set, is the longest mean time between the occurrences of such an event.
	Every time.Duration `yaml:"every"`
	// Title, Why and NextSteps, if set, replace the texts of the fault type that the symptom defines.
	Title     string `yaml:"title"`
	Why       string `yaml:"why"`
	NextSteps []Step `yaml:"next_steps"`
}

// Fault is a fault type. In its texts, {entity} stands for the name of the entity, and {peer},
// {condition}, {instance}, {version} and {node} for the corresponding details of the cause.
type Fault struct {
	Kind  Kind   `yaml:"kind"`
	Title string `yaml:"title"`
	// Entities restricts the type to some kinds of entities.
	Entities []evidence.EntityKind `yaml:"entities"`
	// Trigger is true for a type that states the origin of another fault, such as a deploy.
	Trigger bool `yaml:"trigger"`
	// Prior is the relative frequency of the type. It defaults to 1.
	Prior float64 `yaml:"prior"`
	// Required is the defining evidence: at least one symptom of each group must be present.
	Required [][]fact.Symptom `yaml:"required"`
	// Expected has the probability of each symptom given the fault. For required symptoms it
	// defaults to 0.8.
	Expected map[fact.Symptom]float64 `yaml:"expected"`
	// Contradicting lists the symptoms that rule out the type.
	Contradicting []fact.Symptom `yaml:"contradicting"`
	// Why is the answer with which the type ends a 5-Why chain.
	Why       string `yaml:"why"`
	NextSteps []Step `yaml:"next_steps"`
}

// AppliesTo reports whether an entity of the given kind can have the fault.
func (f *Fault) AppliesTo(kind evidence.EntityKind) bool {
	return len(f.Entities) == 0 || slices.Contains(f.Entities, kind)
}

// WithAliases returns the IDs of some entities and the IDs under which their aliases send telemetry,
// sorted. An alias that is a name stands for the ID in the namespace and environment of the entity.
func (b *Base) WithAliases(ids []string) []string {
	all := slices.Clone(ids)
	for _, id := range ids {
		service := entity.ParseService(id)
		for alias, target := range b.Aliases {
			if target != id && target != service.Name {
				continue
			}

			all = append(all, alias)
			if alias == entity.ServiceName(alias) {
				scoped := service
				scoped.Name = alias
				all = append(all, scoped.ID())
			}
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}

// Fault returns the fault type of the given kind, or nil.
func (b *Base) Fault(kind Kind) *Fault {
	if i := slices.IndexFunc(b.Faults, func(f *Fault) bool { return f.Kind == kind }); i >= 0 {
		return b.Faults[i]
	}
	return nil
}

// Symptom returns the symptom of the given name, or nil.
func (b *Base) Symptom(name fact.Symptom) *Symptom {
	if i := slices.IndexFunc(b.Symptoms, func(s *Symptom) bool { return s.Name == name }); i >= 0 {
		return b.Symptoms[i]
	}
	return nil
}
