package delta

// Number is the value of a monotonic sum. Integers are kept exact.
type Number struct {
	Int    int64 // if IsInt
	Double float64
	IsInt  bool
}

// Float returns n as a float64.
func (n Number) Float() float64 {
	if n.IsInt {
		return float64(n.Int)
	}
	return n.Double
}

// Since implements Total. Mixed integer and floating-point values are compared as floats.
func (n Number) Since(before Number) (Number, bool) {
	if n.IsInt && before.IsInt {
		// Overflow is impossible for totals that start at zero, so it is treated as a reset.
		added := n.Int - before.Int
		return Number{Int: added, IsInt: true}, n.Int >= before.Int && added >= 0
	}
	return Number{Double: n.Float() - before.Float()}, n.Float() >= before.Float()
}
