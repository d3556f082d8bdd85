package querylimit

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

const (
	// labelHeaderBytes is the size of the lengths of a name and a value in a label set.
	labelHeaderBytes = 8
	// maxFloatTextBytes is the length of a float in decimal notation.
	maxFloatTextBytes = 330
)

// node holds upper bounds for the result of an expression. They depend on the label sets of the selected series, but
// not on their samples. Counts are floats, because their products can overflow any integer.
type node struct {
	expr  parser.Expr
	steps float64
	// stepMillis is the time between two steps.
	stepMillis float64
	// children are all operands. The series of the result derive from those of inputs.
	children, inputs []*node
	// selection is set for a selector.
	selection *selection
	// windowSteps is the number of steps in the range of a subquery.
	windowSteps float64

	series float64
	// labelBytes is the size of all label sets, maxLabelBytes that of one, and maxValueBytes that of one label value.
	labelBytes, maxLabelBytes, maxValueBytes float64
	// fanout is the number of series that can derive from one series of an input.
	fanout float64
	// keeps selects the labels whose values the series have from their inputs.
	keeps labelFilter

	// scratchBytes is further memory while the node is evaluated, and retainedBytes memory that outlives its result.
	scratchBytes, retainedBytes float64
	// work is the number of operations for which the evaluation cannot be canceled, apart from reading ranges.
	work float64
}

// labelFilter selects labels by name.
type labelFilter func(name string) bool

func allLabels(string) bool { return true }

func only(names ...string) labelFilter {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return func(name string) bool { return set[name] }
}

func except(names ...string) labelFilter {
	isListed := only(names...)
	return func(name string) bool { return !isListed(name) }
}

func (f labelFilter) and(g labelFilter) labelFilter {
	return func(name string) bool { return f(name) && g(name) }
}

func (f labelFilter) or(g labelFilter) labelFilter {
	return func(name string) bool { return f(name) || g(name) }
}

// timeRange is the range over which an expression is evaluated.
type timeRange struct{ millis, stepMillis, steps float64 }

func newTimeRange(millis float64, step time.Duration) timeRange {
	stepMillis := float64(max(step.Milliseconds(), 1))
	return timeRange{millis: millis, stepMillis: stepMillis, steps: math.Floor(millis/stepMillis) + 1}
}

// plan returns the bounds of an expression that is evaluated over r.
func (q *query) plan(expr parser.Expr, r timeRange) *node {
	n := &node{expr: expr, steps: r.steps, stepMillis: r.stepMillis, fanout: 1, keeps: allLabels}

	switch e := expr.(type) {
	case *parser.ParenExpr:
		return q.plan(e.Expr, r)
	case *parser.StepInvariantExpr:
		r = newTimeRange(0, 0)
	case *parser.SubqueryExpr:
		step := e.Step
		if step == 0 {
			step = time.Duration(q.opts.NoStepSubqueryIntervalFn(e.Range.Milliseconds())) * time.Millisecond
		}

		r = newTimeRange(r.millis+float64(e.Range.Milliseconds()), step)
		n.steps = r.steps
		n.windowSteps = newTimeRange(float64(e.Range.Milliseconds()), step).steps
	case *parser.MatrixSelector:
		n.planSelector(q.selections[e.VectorSelector.(*parser.VectorSelector)])
		return n
	case *parser.VectorSelector:
		n.planSelector(q.selections[e])
		return n
	}

	for operand := range parser.ChildrenIter(expr) {
		if operand.(parser.Expr).Type() == parser.ValueTypeString {
			continue
		}

		child := q.plan(operand.(parser.Expr), r)
		n.children = append(n.children, child)

		if child.expr.Type() != parser.ValueTypeScalar {
			n.addInput(child)
		}
	}

	// A scalar, and a vector that is made from one, has one series without labels.
	if len(n.inputs) == 0 || expr.Type() == parser.ValueTypeScalar {
		n.setSingleSeries(0)
	}

	switch e := expr.(type) {
	case *parser.AggregateExpr:
		n.planAggregation(e)
	case *parser.BinaryExpr:
		n.planBinary(e)
	case *parser.Call:
		q.planCall(n, e)
	}
	return n
}

func (n *node) addInput(input *node) {
	n.inputs = append(n.inputs, input)
	n.series += input.series
	n.labelBytes += input.labelBytes
	n.maxLabelBytes = max(n.maxLabelBytes, input.maxLabelBytes)
	n.maxValueBytes = max(n.maxValueBytes, input.maxValueBytes)
}

// setOnlyInput derives the series from one of several operands.
func (n *node) setOnlyInput(input *node) {
	n.setSingleSeries(0)
	n.series = 0
	n.addInput(input)
}

func (n *node) setSingleSeries(labelBytes float64) {
	n.inputs = nil
	n.series = 1
	n.labelBytes = labelBytes
	n.maxLabelBytes = labelBytes
	n.maxValueBytes = labelBytes
}

// addLabel adds a label to every series.
func (n *node) addLabel(name string, valueBytes float64) {
	bytes := labelHeaderBytes + float64(len(name)) + valueBytes

	n.labelBytes += n.series * bytes
	n.maxLabelBytes += bytes
	n.maxValueBytes = max(n.maxValueBytes, valueBytes)
}

// multiply lets each series of the input result in several.
func (n *node) multiply(fanout float64) {
	n.fanout = fanout
	n.series *= fanout
	n.labelBytes *= fanout
}

func (n *node) planSelector(s *selection) {
	n.selection = s
	n.series = float64(len(s.series))

	for _, series := range s.series {
		set := series.Labels()
		n.labelBytes += float64(set.ByteSize())
		n.maxLabelBytes = max(n.maxLabelBytes, float64(set.ByteSize()))

		set.Range(func(l labels.Label) { n.maxValueBytes = max(n.maxValueBytes, float64(len(l.Value))) })
	}
}

func (n *node) planAggregation(e *parser.AggregateExpr) {
	input := n.inputs[0]
	n.planAnnotations(e.Param)

	if e.Op == parser.TOPK || e.Op == parser.BOTTOMK {
		return // every series can be selected at some step
	}

	n.keeps = only(e.Grouping...)
	if e.Without {
		n.keeps = except(e.Grouping...)
	}

	if e.Op == parser.COUNT_VALUES {
		n.planCountValues(stringValue(e.Param))
		return
	}

	n.series = input.countGroups(n.keeps)
	if !e.Without {
		groupBytes := float64(len(e.Grouping))*(labelHeaderBytes+n.maxValueBytes) + float64(len(strings.Join(e.Grouping, "")))
		n.maxLabelBytes = min(n.maxLabelBytes, groupBytes)
	}

	n.labelBytes = min(n.labelBytes, n.series*n.maxLabelBytes)
}

// planCountValues adds a series for each value. Only stored values are known before the evaluation.
func (n *node) planCountValues(label string) {
	input := n.inputs[0]

	values := n.steps
	if input.selection != nil && n.steps > 1 && n.series > 0 {
		values = min(values, 1+input.selection.countChanges()/n.series)
	}

	n.multiply(values)
	n.addLabel(label, maxFloatTextBytes)
	n.labelBytes = n.series * n.maxLabelBytes
	n.inputs = nil // any series can be in any group
}

func (n *node) planBinary(e *parser.BinaryExpr) {
	if len(n.inputs) < 2 || e.Op == parser.LOR {
		return
	}

	many, one := n.inputs[0], n.inputs[1]
	matching := e.VectorMatching

	if matching.Card == parser.CardOneToMany {
		many, one = one, many
	}

	n.setOnlyInput(many)

	if e.Op.IsSetOperator() {
		return
	}

	isKey := except(matching.MatchingLabels...)
	if matching.On {
		isKey = only(matching.MatchingLabels...)
	}

	// A series has one partner at each step, but can have another at the next. The engine caches the labels of each pair.
	partners := 1.0
	if n.steps > 1 {
		partners = min(n.steps, one.largestGroup(isKey))
	}

	n.scratchBytes = partners * (2*many.labelBytes + many.series*(one.maxLabelBytes+bytesPerPair))

	if matching.Card == parser.CardOneToOne {
		n.keeps = isKey
		return
	}

	if len(matching.Include) == 0 {
		return
	}

	n.keeps = except(matching.Include...)
	n.multiply(min(partners, one.countGroups(only(matching.Include...))))

	includedBytes := float64(len(matching.Include))*(labelHeaderBytes+one.maxValueBytes) + float64(len(strings.Join(matching.Include, "")))
	includedBytes = min(includedBytes, one.maxLabelBytes)

	n.labelBytes += n.series * includedBytes
	n.maxLabelBytes += includedBytes
	n.maxValueBytes = max(n.maxValueBytes, one.maxValueBytes)
	n.scratchBytes += partners * many.series * includedBytes
}

func (q *query) planCall(n *node, e *parser.Call) {
	switch e.Func.Name {
	case "absent", "absent_over_time":
		n.setSingleSeries(float64(len(e.String()))) // the labels are those of the matchers
	case "histogram_quantile", "histogram_fraction":
		n.keeps = except(model.BucketLabel)
	case "label_join":
		sources := float64(len(e.Args) - 3)
		n.planNewLabel(e, sources*(n.maxValueBytes+float64(len(stringValue(e.Args[2])))))
	case "label_replace":
		size, err := measureRegexp(q.ctx, stringValue(e.Args[4]))
		if size.Bytes > maxRegexpBytes {
			err = errLargeRegexp
		}

		q.stop(err)

		n.scratchBytes = float64(size.Bytes)
		n.work = float64(size.Instructions) * min(n.labelBytes, n.series*n.maxValueBytes)

		replacement := stringValue(e.Args[2])
		n.planNewLabel(e, float64(len(replacement))+float64(strings.Count(replacement, "$"))*n.maxValueBytes)
	case "timestamp":
		n.scratchBytes = n.series * bytesPerIterator // it reads all series at once
	}

	if strings.Contains(e.Func.Name, "quantile") {
		n.planAnnotations(e.Args[0])
	}
}

// planNewLabel plans a function that sets the label in its second argument.
func (n *node) planNewLabel(e *parser.Call, valueBytes float64) {
	name := stringValue(e.Args[1])

	n.keeps = except(name)
	n.addLabel(name, valueBytes)
	n.scratchBytes += labelCopies * n.maxLabelBytes

	// Annotations quote these labels, and are kept until the query ends.
	if name == model.MetricNameLabel || name == model.BucketLabel {
		n.retainedBytes = n.series * (bytesPerAnnotation + 2*valueBytes)
	}
}

// planAnnotations adds the warnings about a parameter, of which there can be one for each of its values.
func (n *node) planAnnotations(parameter parser.Expr) {
	switch parameter.(type) {
	case nil, *parser.NumberLiteral, *parser.StringLiteral:
	default:
		n.retainedBytes += n.steps * bytesPerAnnotation
	}
}

// stringValue returns the value of an expression of type string.
func stringValue(expr parser.Expr) (value string) {
	parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
		if literal, ok := n.(*parser.StringLiteral); ok {
			value = literal.Val
		}
		return nil
	})
	return value
}

// countGroups bounds the number of distinct values that the series have for the given labels.
func (n *node) countGroups(isKey labelFilter) float64 {
	if n.selection != nil {
		groups, _ := n.selection.group(isKey)
		return groups
	}

	if len(n.inputs) == 0 {
		return n.series
	}

	factor := 1.0

	switch e := n.expr.(type) {
	case *parser.AggregateExpr:
		isKey = isKey.and(n.keeps)
	case *parser.BinaryExpr:
		// Included labels come from the operand that is not the input.
		if e.VectorMatching != nil && slices.ContainsFunc(e.VectorMatching.Include, isKey) {
			one := n.children[1-slices.Index(n.children, n.inputs[0])]
			factor = one.countGroups(isKey.and(only(e.VectorMatching.Include...)))
		}
	case *parser.Call:
		// A new label is a function of the source labels, which follow the third argument.
		if strings.HasPrefix(e.Func.Name, "label_") && isKey(stringValue(e.Args[1])) {
			var sources []string
			for _, arg := range e.Args[3:] {
				sources = append(sources, stringValue(arg))
			}

			isKey = isKey.or(only(sources...))
		}
	}

	var groups float64
	for _, input := range n.inputs {
		groups += input.countGroups(isKey)
	}
	return min(n.series, factor*groups)
}

// largestGroup bounds the number of series that have the same values for the given labels.
func (n *node) largestGroup(isKey labelFilter) float64 {
	if n.selection != nil {
		_, largest := n.selection.group(isKey.and(except(model.MetricNameLabel))) // most operations drop the name
		return largest
	}

	if len(n.inputs) == 0 {
		return n.series
	}

	var largest float64
	for _, input := range n.inputs {
		largest += n.fanout * input.largestGroup(isKey.and(n.keeps))
	}

	// The series of a group must differ in another label.
	others := n.countGroups(func(name string) bool { return !isKey(name) })
	return min(largest, others)
}
