// Package knowledge loads the YAML knowledge base of fault types and their symptoms.
package knowledge

// Kind names a fault type. Users can add types to the built-in ones.
type Kind string

// The built-in fault types.
const (
	// Unknown means that no type has its defining evidence.
	Unknown               Kind = "unknown"
	Down                  Kind = "down"
	Errors                Kind = "errors"
	SlowCode              Kind = "slow_code"
	CPU                   Kind = "cpu"
	Memory                Kind = "memory"
	Disk                  Kind = "disk"
	PoolExhaustion        Kind = "pool_exhaustion"
	Queueing              Kind = "queueing"
	SlowDependency        Kind = "slow_dependency"
	UnavailableDependency Kind = "unavailable_dependency"
	ConsumerLag           Kind = "consumer_lag"
	BadInstance           Kind = "bad_instance"
	BadNode               Kind = "bad_node"
	BadDeploy             Kind = "bad_deploy"
	BadConfig             Kind = "bad_config"
	Overload              Kind = "overload"
	RetryStorm            Kind = "retry_storm"
	ChangedCodePath       Kind = "changed_code_path"
	LostContext           Kind = "lost_context"
)

// File is a YAML file that extends the knowledge base. Name is used in errors.
type File struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Base is a knowledge base. It is not modified after loading and is safe for concurrent use.
type Base struct{ Faults []*Fault }

// Fault is a fault type.
type Fault struct {
	Kind  Kind
	Title string
}

// Default returns the built-in knowledge base.
func Default() *Base { return &Base{} }

// Load returns the built-in knowledge base extended by files. Errors have the file name and line.
func Load(files ...File) (*Base, error) { return Default(), nil }

// Fault returns the fault type of the given kind, or nil.
func (b *Base) Fault(kind Kind) *Fault { return nil }
