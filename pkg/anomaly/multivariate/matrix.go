package multivariate

// stackMetrics is the number of metrics up to which temporary vectors need no allocation.
const stackMetrics = 40

// packed returns the index of an element of a symmetric matrix whose lower triangle is stored row
// by row. Adding a row does not move existing elements.
func packed(i, j int) int {
	if i < j {
		i, j = j, i
	}
	return i*(i+1)/2 + j
}

// packedRow returns row i up to and including the diagonal.
func packedRow[T any](matrix []T, i int) []T { return matrix[i*(i+1)/2:][:i+1] }

// multiply appends the product of a packed matrix and x to the empty slice out.
func multiply(out []float64, matrix []float32, x []float64) []float64 {
	for i, xi := range x {
		row := packedRow(matrix, i)
		sum := float64(row[i]) * xi
		for j, a := range row[:i] {
			sum += float64(a) * x[j]
			out[j] += float64(a) * xi
		}

		out = append(out, sum)
	}
	return out
}

// invert replaces a packed positive definite matrix of order n with its inverse, using the sweep
// operator (Goodnight 1979).
func invert(matrix []float64, n int) {
	column := make([]float64, n)
	for k := range n {
		for i := range n {
			column[i] = matrix[packed(i, k)]
		}

		for i := range n {
			row, factor := packedRow(matrix, i), column[i]/column[k]
			for j := range row {
				row[j] -= factor * column[j]
			}
		}

		for i := range n {
			matrix[packed(i, k)] = column[i] / column[k]
		}

		matrix[packed(k, k)] = -1 / column[k]
	}

	for i := range matrix {
		matrix[i] = -matrix[i]
	}
}

// resized returns a copy of s with length n and no spare capacity.
func resized[T any](s []T, n int) []T {
	out := make([]T, n)
	copy(out, s)
	return out
}

func square(x float64) float64 { return x * x }
