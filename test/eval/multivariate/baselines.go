package multivariate

import (
	"math/rand/v2"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/mat"
	"gonum.org/v1/gonum/stat"
)

// standardized returns the z-scores of rows relative to the training rows.
func (m machine) standardized(rows [][]float64) [][]float64 {
	const minDeviation = 1e-3 // the data sets are scaled to [0, 1]
	out, column := make([][]float64, len(rows)), make([]float64, len(m.train))
	for j := range m.train[0] {
		for i, row := range m.train {
			column[i] = row[j]
		}

		mean, deviation := stat.MeanStdDev(column, nil)
		for i, row := range rows {
			out[i] = append(out[i], (row[j]-mean)/max(deviation, minDeviation))
		}
	}
	return out
}

// sumOfSquares scores each row by its squared norm. It overwrites rows.
func sumOfSquares(rows [][]float64) output {
	out := output{contributions: rows}
	for _, row := range rows {
		floats.Mul(row, row)
		out.scores = append(out.scores, floats.Sum(row))
	}
	return out
}

func squaredZ(m machine) output { return sumOfSquares(m.standardized(m.test)) }

// pcaResidual removes the components that explain 90% of the training variance.
func pcaResidual(m machine) output {
	var pca stat.PC
	var vectors mat.Dense
	pca.PrincipalComponents(mat.NewDense(len(m.train), len(m.train[0]), slices.Concat(m.standardized(m.train)...)), nil)
	pca.VectorsTo(&vectors)
	rows, variances := m.standardized(m.test), pca.VarsTo(nil)
	for k := 0; floats.Sum(variances[:k]) < 0.9*floats.Sum(variances); k++ {
		component := mat.Col(nil, k, &vectors)
		for _, row := range rows {
			floats.AddScaled(row, -floats.Dot(row, component), component)
		}
	}
	return sumOfSquares(rows)
}

func randomScores(m machine) output {
	random, rows := rand.New(rand.NewPCG(1, 1)), make([][]float64, len(m.test))
	for i, row := range m.test {
		for range row {
			rows[i] = append(rows[i], random.Float64())
		}
	}
	return sumOfSquares(rows)
}
