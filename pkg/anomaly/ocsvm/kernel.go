package ocsvm

import "math"

// Kernel is a positive semidefinite function of two rows of equal length.
type Kernel func(x, y []float64) float64

// Linear is the kernel x·y.
func Linear(x, y []float64) float64 {
	var sum float64
	for i := range x {
		sum += x[i] * y[i]
	}
	return sum
}

// RBF returns the kernel exp(−gamma‖x−y‖²).
func RBF(gamma float64) Kernel {
	return func(x, y []float64) float64 {
		var sum float64
		for i := range x {
			sum += (x[i] - y[i]) * (x[i] - y[i])
		}
		return math.Exp(-gamma * sum)
	}
}

// Polynomial returns the kernel (gamma x·y + offset)^degree.
func Polynomial(gamma, offset float64, degree int) Kernel {
	return func(x, y []float64) float64 { return math.Pow(gamma*Linear(x, y)+offset, float64(degree)) }
}
