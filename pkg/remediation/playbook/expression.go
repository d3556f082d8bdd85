package playbook

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/ottlexpr"
)

// maxSteps limits one evaluation. A comparison costs about 1.
const maxSteps = 100_000

// expression is a compiled OTTL condition or value.
type expression struct {
	source  string
	program *ottlexpr.Program
}

// compileExpression compiles src, whose text is source. It also returns the result for empty facts,
// or nil if there is none.
func compileExpression(source string, src ottlexpr.Source) (expression, any, error) {
	src.ErrorMode = "propagate"
	src.Variables = facts{}.variables()
	program, err := ottlexpr.Compile(src, ottlexpr.Variables)
	if err != nil {
		return expression{}, nil, fmt.Errorf(`%w; write OTTL instead of CEL, such as HasPrefix(cause.service, "a")`, err)
	}

	e := expression{source, program}
	example, _ := e.run(facts{}) // an index may be out of bounds
	return e, example, nil
}

func (e expression) run(f facts) (any, error) {
	return e.program.Run(ottlexpr.NewMeter(maxSteps, nil, f.tenant), &ottlexpr.Item{Variables: f.variables()})
}

// evaluate returns the value as a string.
func (e expression) evaluate(f facts) (string, error) {
	value, err := e.run(f)
	if err != nil {
		return "", err
	}
	return formatValue(value)
}

func formatValue(value any) (string, error) {
	switch v := value.(type) {
	case string, int64, float64, bool:
		return fmt.Sprint(v), nil
	case time.Time:
		return v.Format(time.RFC3339Nano), nil
	}
	return "", fmt.Errorf("must be a string or number, got %T", value)
}

// enumComparison matches a comparison of a field with a string, in either order.
var enumComparison = regexp.MustCompile(`\.(\w+)\s*[!=]=\s*"([^"]*)"|"([^"]*)"\s*[!=]=\s*\w+\.(\w+)`)

// compileCondition compiles a condition. It rejects comparisons with misspelled fault types and
// verdicts, whose result would be constant.
func compileCondition(source string, customFaultTypes []string) (expression, error) {
	e, _, err := compileExpression(source, ottlexpr.Source{Conditions: []string{source}})
	if err != nil {
		return e, err
	}

	faultTypes := slices.Clone(customFaultTypes)
	for _, f := range knowledge.Default().Faults {
		faultTypes = append(faultTypes, string(f.Kind))
	}

	enums := map[string][]string{"fault_type": faultTypes, "mechanism": faultTypes, "verdict": {"inconclusive", "likely", "confirmed"}}
	for _, m := range enumComparison.FindAllStringSubmatch(source, -1) {
		field, value := m[1]+m[4], m[2]+m[3]
		if allowed, ok := enums[field]; ok && !slices.Contains(allowed, value) {
			return e, fmt.Errorf("%s must be one of %v, got %q", field, allowed, value)
		}
	}
	return e, nil
}
