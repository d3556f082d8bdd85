package playbook

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"

	"github.com/triflow/triflow/pkg/rca/knowledge"
)

// maxCost limits the CEL cost of one evaluation. A comparison costs about 1.
const maxCost = 100_000

var environment = sync.OnceValues(func() (*cel.Env, error) {
	cause, incident := reflect.TypeFor[causeFacts](), reflect.TypeFor[incidentFacts]()
	return cel.NewEnv(
		ext.NativeTypes(cause, incident, ext.ParseStructTags(true)),
		cel.Variable("cause", cel.ObjectType(cause.String())),
		cel.Variable("incident", cel.ObjectType(incident.String())),
		cel.Variable("tenant", cel.StringType),
		cel.CrossTypeNumericComparisons(true),
		cel.ASTValidators(cel.ValidateRegexLiterals(), cel.ValidateDurationLiterals(), cel.ValidateTimestampLiterals()),
		ext.Strings(),
	)
})

// expression is a compiled CEL expression.
type expression struct {
	source  string
	checked *cel.Ast
	program cel.Program
}

func compileExpression(env *cel.Env, source string) (expression, error) {
	checked, issues := env.Compile(source)
	if issues.Err() != nil {
		return expression{}, errors.New(issues.Errors()[0].Message)
	}
	program, err := env.Program(checked, cel.CostLimit(maxCost))
	return expression{source, checked, program}, err
}

// evaluate returns the value as a string.
func (e expression) evaluate(f facts) (string, error) {
	v, _, err := e.program.Eval(map[string]any{"tenant": f.tenant, "cause": f.cause, "incident": f.incident})
	if err != nil {
		return "", err
	}
	s, ok := v.ConvertToType(types.StringType).(types.String)
	if !ok {
		return "", fmt.Errorf("cannot convert %s to a string", v.Type().TypeName())
	}
	return string(s), nil
}

// compileCondition compiles a boolean expression. It rejects comparisons with misspelled fault
// types and verdicts, whose result would be constant.
func compileCondition(env *cel.Env, source string, customFaultTypes []string) (expression, error) {
	e, err := compileExpression(env, source)
	if err != nil {
		return e, err
	}
	if t := e.checked.OutputType(); !t.IsExactType(cel.BoolType) {
		return e, fmt.Errorf("must be a bool, got %s", t)
	}
	faultTypes := slices.Clone(customFaultTypes)
	for _, f := range knowledge.Default().Faults {
		faultTypes = append(faultTypes, string(f.Kind))
	}
	enums := map[string][]string{"fault_type": faultTypes, "mechanism": faultTypes, "verdict": {"inconclusive", "likely", "confirmed"}}
	for _, node := range ast.MatchDescendants(ast.NavigateAST(e.checked.NativeRep()), ast.KindMatcher(ast.SelectKind)) {
		field := node.AsSelect().FieldName()
		for _, value := range comparedStrings(node) {
			if allowed, ok := enums[field]; ok && !slices.Contains(allowed, value) {
				return e, fmt.Errorf("%s must be one of %v, got %q", field, allowed, value)
			}
		}
	}
	return e, nil
}

// comparedStrings returns the string literals that node is compared with for equality.
func comparedStrings(node ast.NavigableExpr) (values []string) {
	parent, ok := node.Parent()
	if !ok || parent.Kind() != ast.CallKind ||
		!slices.Contains([]string{operators.Equals, operators.NotEquals, operators.In}, parent.AsCall().FunctionName()) {
		return nil
	}
	for _, arg := range parent.AsCall().Args() {
		operands := []ast.Expr{arg}
		if arg.Kind() == ast.ListKind {
			operands = arg.AsList().Elements()
		}
		for _, operand := range operands {
			if s, ok := operand.AsLiteral().(types.String); ok {
				values = append(values, string(s))
			}
		}
	}
	return values
}
