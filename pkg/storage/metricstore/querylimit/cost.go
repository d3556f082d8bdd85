package querylimit

import (
	"cmp"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

// The sizes of the engine's data structures, in bytes.
const (
	// pointBytes is the size of a time and a float, or of a time and a pointer to a histogram.
	pointBytes = 16
	// The engine allocates a point for each step of a series, up to maxPreallocatedSteps. It grows longer slices, which
	// leaves up to a quarter of them unused.
	maxPreallocatedSteps, grownPointBytes = 5000, 20
	// bytesPerSeries is the size of a series in a result, and bytesPerOperandSeries that of its copies, samples and map
	// entries while an operator reads it.
	bytesPerSeries, bytesPerOperandSeries = 96, 320
	// bytesPerStep covers the statistics of a subquery and the state that a function keeps for each step.
	bytesPerStep = 64
	// bytesPerPair is the size of the map entries for two matched series.
	bytesPerPair = 96
	// bytesPerIterator is the size of an open series with its read buffer.
	bytesPerIterator   = 8 << 10
	bytesPerAnnotation = 512
	// labelCopies is the number of copies of a label set while a function builds it.
	labelCopies = 4
	// The points in the range of a function are in a ring buffer, in a slice and possibly in a sorted copy, all of which
	// grow by doubling. Histograms are in the first two.
	windowPointCopies, windowHistogramCopies = 8, 2
	// mergedHistogramGrowth allows for a sum of histograms that has more buckets than any of them.
	mergedHistogramGrowth = 4
	// histogramTextGrowth is the size of a histogram as a label value, relative to its size in memory.
	histogramTextGrowth = 8
)

const (
	// maxWork limits the operations between two checks for cancellation. An operation reads a point or runs an
	// instruction of a regular expression, and takes up to about 10 ns.
	maxWork = 2e9
	// sortWork is the number of operations for each point of a function that sorts its range.
	sortWork = 20
)

// cost bounds the resources of an expression, given the samples that have been read so far.
type cost struct {
	// resultBytes is the size of the result. peakBytes is the most that the evaluation holds at once, including it.
	resultBytes, peakBytes float64
	// retainedBytes is further memory that is held until the query ends.
	retainedBytes float64
	// histogramBytes is the size of the histograms of one step, and maxHistogramBytes that of one histogram.
	histogramBytes, maxHistogramBytes float64
	// work is the largest number of operations for which the evaluation cannot be canceled.
	work float64
}

// cost follows the order of evaluation: the result of each operand is held until the operator has finished.
func (q *query) cost(n *node) cost {
	c := cost{retainedBytes: n.retainedBytes, work: n.work}
	scratchBytes := n.scratchBytes + n.steps*bytesPerStep

	var operandBytes float64

	for _, child := range n.children {
		operand := q.cost(child)

		c.retainedBytes += operand.retainedBytes
		c.histogramBytes += operand.histogramBytes
		c.maxHistogramBytes = max(c.maxHistogramBytes, operand.maxHistogramBytes)
		c.work = max(c.work, operand.work)

		if call, ok := n.expr.(*parser.Call); ok && child.expr.Type() == parser.ValueTypeMatrix {
			windowBytes, stepWork := windowCost(call, child, operand)
			scratchBytes += windowBytes
			c.work = max(c.work, n.steps*stepWork)

			if child.selection != nil {
				continue // a function reads a range selector one series at a time
			}
		}

		c.peakBytes = max(c.peakBytes, operandBytes+operand.peakBytes)
		operandBytes += operand.resultBytes
		scratchBytes += child.series*bytesPerOperandSeries + child.labelBytes
	}

	c.boundHistograms(n)

	seriesBytes := n.series*bytesPerSeries + n.labelBytes
	c.resultBytes = seriesBytes + q.sampleBytes(n, c.histogramBytes)

	addedBytes := c.resultBytes
	if reusesSamples(n.expr) {
		addedBytes = seriesBytes
	}

	c.peakBytes = max(c.peakBytes, c.resultBytes, operandBytes+scratchBytes+addedBytes)
	return c
}

// windowCost returns the memory and the work of a function for one range of one series.
func windowCost(call *parser.Call, argument *node, c cost) (bytes, work float64) {
	points := argument.windowSteps
	if argument.selection != nil {
		points = argument.selection.windowSamples.bound
	}

	bytes = points * (pointBytes*windowPointCopies + c.maxHistogramBytes*windowHistogramCopies)

	work = points * (1 + c.maxHistogramBytes/pointBytes)
	if call.Func.Name == "quantile_over_time" {
		work *= sortWork
	}
	return bytes, work
}

// boundHistograms changes the sizes of the histograms of the operands to those of the result.
func (c *cost) boundHistograms(n *node) {
	switch e := n.expr.(type) {
	case *parser.VectorSelector, *parser.MatrixSelector:
		c.histogramBytes = n.selection.histogramBytes.bound
		c.maxHistogramBytes = n.selection.maxHistogramBytes.bound
	case *parser.AggregateExpr:
		if e.Op == parser.COUNT_VALUES {
			c.histogramBytes *= histogramTextGrowth
			return
		}

		if e.Op == parser.SUM || e.Op == parser.AVG {
			c.maxHistogramBytes = min(c.histogramBytes, c.maxHistogramBytes*mergedHistogramGrowth)
		}

		c.histogramBytes = min(c.histogramBytes, n.series*c.maxHistogramBytes)
	case *parser.BinaryExpr:
		// One histogram can be combined with many series.
		isManyToOne := e.VectorMatching != nil && !e.Op.IsSetOperator() && e.VectorMatching.Card != parser.CardOneToOne
		if isManyToOne {
			c.histogramBytes = max(c.histogramBytes, n.series/max(n.fanout, 1)*c.maxHistogramBytes)
		}
	case *parser.Call:
		if strings.HasPrefix(e.Func.Name, "histogram_") || e.Type() == parser.ValueTypeScalar {
			c.histogramBytes = 0
			c.maxHistogramBytes = 0
		}
	}
}

// sampleBytes returns the size of the samples of a result.
func (q *query) sampleBytes(n *node, histogramBytes float64) float64 {
	if _, ok := n.expr.(*parser.MatrixSelector); ok {
		return 2 * n.selection.readBytes.bound // the slices grow by doubling
	}

	bytesPerPoint := float64(pointBytes)
	if _, isGrown := n.expr.(*parser.StepInvariantExpr); isGrown || n.steps > maxPreallocatedSteps {
		bytesPerPoint = grownPointBytes
	}

	points := n.series * n.steps

	// Series that exist for a short time share their slices, which are then at least half full. The sample limit of the
	// engine is reliable only for floats.
	if sharesSlices(n) && !q.hasHistograms {
		points = min(points, 2*(q.filledPoints(n)+n.steps))
	}
	return points*bytesPerPoint + n.steps*histogramBytes
}

// filledPoints bounds the points of a result that have a value, given the samples that have been read so far. A series
// has values from its first sample until its last one leaves the range.
func (q *query) filledPoints(n *node) float64 {
	limit := float64(q.opts.MaxSamples)

	s := n.selection
	for _, child := range n.children {
		if child.expr.Type() == parser.ValueTypeMatrix {
			s = child.selection
		}
	}

	if s == nil || s.isPinned {
		return limit
	}

	rangeMillis := float64(cmp.Or(s.rangeMillis, q.statement.LookbackDelta.Milliseconds()))
	series := float64(len(s.series))

	return min(limit, series+(s.lifetimeMillis.bound+series*rangeMillis)/n.stepMillis)
}

// sharesSlices reports whether the engine gives the unused capacity of a series to the next one.
func sharesSlices(n *node) bool {
	if _, isCall := n.expr.(*parser.Call); isCall {
		for _, child := range n.children {
			if child.expr.Type() == parser.ValueTypeMatrix {
				return true
			}
		}
	}
	return n.selection != nil
}

// reusesSamples reports whether the result of an expression has the very samples of its operand.
func reusesSamples(expr parser.Expr) bool {
	switch e := expr.(type) {
	case *parser.SubqueryExpr:
		return true
	case *parser.Call:
		return strings.HasPrefix(e.Func.Name, "label_")
	}
	return false
}
