package multivariate

import "math"

// svmKernel is a positive semidefinite function of two rows of equal length.
type svmKernel func(x, y []float64) float64

// linearKernel is the kernel x·y.
func linearKernel(x, y []float64) float64 {
	var sum float64
	for i := range x {
		sum += x[i] * y[i]
	}
	return sum
}

// rbfKernel returns the kernel exp(−gamma‖x−y‖²).
func rbfKernel(gamma float64) svmKernel {
	return func(x, y []float64) float64 {
		var sum float64
		for i := range x {
			sum += (x[i] - y[i]) * (x[i] - y[i])
		}
		return math.Exp(-gamma * sum)
	}
}

// polynomialKernel returns the kernel (gamma x·y + offset)^degree.
func polynomialKernel(gamma, offset float64, degree int) svmKernel {
	return func(x, y []float64) float64 { return math.Pow(gamma*linearKernel(x, y)+offset, float64(degree)) }
}
