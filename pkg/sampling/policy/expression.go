package policy

import (
	"errors"
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

const (
	maxExpressionBytes = 4096
	// maxCost bounds the evaluation of an expression on one trace, in CEL's units, of which a comparison takes about one.
	maxCost = 100_000
	// maxRegexp bounds the program of a regular expression that comes out of a span, in instructions.
	maxRegexp = 1000
)

// language compiles expressions.
//
//	trace   duration, root_duration, critical_path, status, span_count, has_root, services
//	root    the root span; without one, what asks for it does not hold
//	spans   list of all spans: spans.exists(s, s.service == "cart" && s.status == "error")
//	span    the span at hand, in the scope of a span or the root
//
// fields.go has the fields of each. An expression that fails, as on an attribute that is not there, does not hold.
type language struct {
	ofTrace, ofSpan *cel.Env
}

func newLanguage() (*language, error) {
	registry, err := types.NewRegistry()
	if err != nil {
		return nil, err
	}
	ofTrace, err := cel.NewEnv(
		cel.CustomTypeProvider(&provider{registry, fields()}),
		cel.CustomTypeAdapter(registry),
		cel.Variable("trace", traceType),
		cel.Variable("root", spanType),
		cel.Variable("spans", cel.ListType(spanType)),
		cel.CrossTypeNumericComparisons(true),
		cel.ParserExpressionSizeLimit(maxExpressionBytes),
		cel.ParserRecursionLimit(64),
		cel.RegexProgramSizeLimit(maxRegexp),
	)
	if err != nil {
		return nil, err
	}
	ofSpan, err := ofTrace.Extend(cel.Variable("span", spanType))
	return &language{ofTrace, ofSpan}, err
}

func (c *compiler) expression(path, text string, in scope) test {
	if n := len(text); n < 1 || n > maxExpressionBytes {
		c.fault(path, "%d bytes, want 1 to %d", n, maxExpressionBytes)
		return nil
	}
	if c.language == nil {
		l, err := newLanguage()
		if err != nil {
			c.fault(path, "set up expressions: %v", err)
			return nil
		}
		c.language = l
	}
	program, err := c.language.compile(text, in)
	if err != nil {
		c.fault(path, "%q: %v", text, err)
		return nil
	}
	return func(t *Trace, at int) bool {
		v, _, err := program.Eval(&names{t, at})
		return err == nil && v == types.True
	}
}

func (l *language) compile(text string, in scope) (cel.Program, error) {
	env := l.ofTrace
	if in == oneSpan {
		env = l.ofSpan
	}
	tree, issues := env.Compile(text)
	if issues.Err() != nil {
		first, _, _ := strings.Cut(issues.Errors()[0].Message, "\n")
		return nil, errors.New(first)
	}
	if out := tree.OutputType(); !out.IsExactType(cel.BoolType) && !out.IsExactType(cel.DynType) {
		return nil, fmt.Errorf("type %s, want bool", out)
	}
	return env.Program(tree, cel.EvalOptions(cel.OptOptimize), cel.CostLimit(maxCost))
}

// names are the variables of an expression.
type names struct {
	trace *Trace
	at    int
}

// ResolveName gives the value of a variable.
func (n *names) ResolveName(name string) (any, bool) {
	switch name {
	case "trace":
		return object{traceType, n.trace}, true
	case "span":
		return object{spanType, spanOf(n.trace, n.at)}, true
	case "root":
		if root := n.trace.Spans.Root(); root >= 0 {
			return object{spanType, spanOf(n.trace, root)}, true
		}
	case "spans":
		list := make([]ref.Val, n.trace.Spans.Len())
		for i := range list {
			list[i] = object{spanType, spanOf(n.trace, i)}
		}
		return types.NewRefValList(types.DefaultTypeAdapter, list), true
	}
	return nil, false
}

// Parent is nil: there are no other variables.
func (n *names) Parent() cel.Activation { return nil }

// provider knows the types of our variables beside those of CEL.
type provider struct {
	*types.Registry
	fields map[string]map[string]field
}

func (p *provider) FindStructType(name string) (*types.Type, bool) {
	if _, ours := p.fields[name]; ours {
		return types.NewTypeTypeWithParam(types.NewObjectType(name)), true
	}
	return p.Registry.FindStructType(name)
}

func (p *provider) FindStructFieldType(name, of string) (*types.FieldType, bool) {
	all, ours := p.fields[name]
	if !ours {
		return p.Registry.FindStructFieldType(name, of)
	}
	f, ok := all[of]
	if !ok {
		return nil, false
	}
	return &types.FieldType{
		Type:    f.of,
		IsSet:   func(any) bool { return true },
		GetFrom: func(target any) (any, error) { return f.get(target), nil },
	}, true
}
