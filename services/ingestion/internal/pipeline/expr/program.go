package expr

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/triflow/triflow/pkg/otlp"
)

const (
	// MaxCost limits one evaluation, in CEL cost units. A comparison costs about 1.
	MaxCost = 10_000
	// MaxSourceBytes is the maximum length of an expression.
	MaxSourceBytes = 4 << 10
	// maxRegexp limits the instructions of a regular expression built from input data.
	maxRegexp = 1000
)

// ErrCost reports that an evaluation exceeded MaxCost.
var ErrCost = errors.New("expression cost limit exceeded")

// Env compiles expressions. It is safe for concurrent use.
type Env struct {
	signals [3][numTargets]func() (*cel.Env, error) // initialized lazily
}

// NewEnv returns an Env for all signals and targets.
func NewEnv() (*Env, error) {
	e := &Env{}
	for s := range e.signals {
		for on := range e.signals[s] {
			e.signals[s][on] = sync.OnceValues(func() (*cel.Env, error) { return newEnv(variables(otlp.Signal(s), Target(on))...) })
		}
	}
	_, err := e.signals[0][ResourcesOnly]()
	return e, err
}

// variables declares the variables of a target, other than resource and tenant.
func variables(s otlp.Signal, on Target) (all []cel.EnvOption) {
	object := func(name, typeName string) { all = append(all, cel.Variable(name, cel.ObjectType(typeName))) }
	if on != ResourcesOnly {
		object("scope", scopeType)
	}
	switch on {
	case MetricsOnly:
		object("metric", metricType)
	case Items, Events, Links:
		object("item", itemType(s))
		all = append(all, cel.Variable("attributes", attributesType))
	}
	switch on {
	case Events:
		object("event", eventType)
	case Links:
		object("link", linkType)
	}
	return all
}

func newEnv(variables ...cel.EnvOption) (*cel.Env, error) {
	registry, err := types.NewRegistry()
	if err != nil {
		return nil, fmt.Errorf("set up expressions: %w", err)
	}
	env, err := cel.NewEnv(append(variables,
		cel.CustomTypeProvider(&provider{Registry: registry, members: members()}),
		cel.CustomTypeAdapter(registry),
		cel.Variable("resource", attributesType),
		cel.Variable("tenant", cel.StringType),
		cel.CrossTypeNumericComparisons(true),
		cel.ParserExpressionSizeLimit(MaxSourceBytes),
		cel.ParserRecursionLimit(64),
		cel.RegexProgramSizeLimit(maxRegexp),
		cel.Lib(functions{}),
	)...)
	if err != nil {
		return nil, fmt.Errorf("set up expressions: %w", err)
	}
	return env, nil
}

// provider adds the telemetry object types to CEL's registry.
type provider struct {
	*types.Registry
	members map[string]map[string]member
}

func (p *provider) FindStructType(name string) (*types.Type, bool) {
	if _, ok := p.members[name]; ok {
		return types.NewTypeTypeWithParam(types.NewObjectType(name)), true
	}
	return p.Registry.FindStructType(name)
}

func (p *provider) FindStructFieldType(name, field string) (*types.FieldType, bool) {
	fields, ok := p.members[name]
	if !ok {
		return p.Registry.FindStructFieldType(name, field)
	}
	m, ok := fields[field]
	if !ok {
		return nil, false
	}
	get := func(target any) ref.Val {
		if s, ok := target.(*scopeView); ok {
			return m.get((*Record)(s))
		}
		return m.get(target.(*Record))
	}
	return &types.FieldType{
		Type: m.typ,
		IsSet: func(target any) bool {
			z, ok := get(target).(traits.Zeroer)
			return !ok || !z.IsZeroValue()
		},
		GetFrom: func(target any) (any, error) { return get(target), nil },
	}, true
}

// Target is the kind of message that an expression is evaluated on.
type Target uint8

// Expression targets. Events and links can also access their span.
const (
	Items Target = iota
	ResourcesOnly
	ScopesOnly
	MetricsOnly
	Events
	Links

	numTargets
)

// Program is a compiled expression.
type Program struct {
	program cel.Program
	fixed   int64 // static cost of one evaluation, in steps
	metered bool
}

// Condition compiles an expression of type bool.
func (e *Env) Condition(s otlp.Signal, on Target, text string) (*Program, error) {
	return e.compile(s, on, text, cel.BoolType)
}

// Value compiles an expression for an attribute or field. If want is not nil, the result must have
// that type.
func (e *Env) Value(s otlp.Signal, on Target, text string, want *cel.Type) (*Program, error) {
	return e.compile(s, on, text, want)
}

func (e *Env) compile(s otlp.Signal, on Target, text string, want *cel.Type) (*Program, error) {
	if text == "" || len(text) > MaxSourceBytes {
		return nil, fmt.Errorf("expression of %d bytes, want 1 to %d", len(text), MaxSourceBytes)
	}
	env, err := e.signals[s][on]()
	if err != nil {
		return nil, err
	}
	tree, issues := env.Compile(text)
	if issues.Err() != nil {
		first, _, _ := strings.Cut(issues.Errors()[0].Message, "\n")
		return nil, fmt.Errorf("%q: %s", text, first)
	}
	if out := tree.OutputType(); want != nil && !want.IsAssignableType(out) && !out.IsExactType(cel.DynType) {
		return nil, fmt.Errorf("%q: type %s, want %s", text, out, want)
	}
	if err := checkPatterns(tree); err != nil {
		return nil, fmt.Errorf("%q: %w", text, err)
	}
	p := &Program{}
	ast.PreOrderVisit(tree.NativeRep().Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		p.fixed++
		p.metered = p.metered || x.Kind() == ast.ComprehensionKind
	}))
	options := []cel.ProgramOption{cel.EvalOptions(cel.OptOptimize), cel.OptimizeRegex(precompile(replaceName, replaceWith), precompile(extractName, extractBy))}
	if p.metered {
		options = append(options, cel.EvalOptions(cel.OptTrackCost), cel.CostLimit(MaxCost))
	}
	if p.program, err = env.Program(tree, options...); err != nil {
		return nil, fmt.Errorf("%q: %w", text, err)
	}
	return p, nil
}

// Eval returns the value for r and its cost in steps. The error wraps ErrCost if evaluation
// exceeded MaxCost.
func (p *Program) Eval(r *Record) (v ref.Val, steps int64, err error) {
	r.cost = p.fixed
	v, details, err := p.program.Eval(r)
	steps = r.cost
	if cost := details.ActualCost(); cost != nil {
		steps += int64(*cost)
	}
	var canceled interpreter.EvalCancelledError
	if errors.As(err, &canceled) {
		err = fmt.Errorf("%w: more than %d", ErrCost, MaxCost)
	}
	return v, steps, err
}

// EvalBool evaluates a condition. The result is false on error.
func (p *Program) EvalBool(r *Record) (matched bool, steps int64, err error) {
	v, steps, err := p.Eval(r)
	if err != nil {
		return false, steps, err
	}
	b, ok := v.(types.Bool)
	if !ok {
		return false, steps, fmt.Errorf("value of type %s, want bool", v.Type().TypeName())
	}
	return bool(b), steps, nil
}
