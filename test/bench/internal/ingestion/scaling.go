package ingestion

import "fmt"

// law predicts the speedup on n cores for a serial fraction f.
type law struct {
	name    string
	speedup func(f, n float64) float64
	fit     func(s, n float64) float64 // solves for f, given speedup s on n cores
}

// laws returns Amdahl's law for a fixed workload (Validity of the single processor approach, 1967)
// and Gustafson's for a workload that grows with the cores (Reevaluating Amdahl's law, 1988), in
// which f is a fraction of the time on n cores.
func laws() []law {
	return []law{
		{
			"Amdahl", func(f, n float64) float64 { return 1 / (f + (1-f)/n) },
			func(s, n float64) float64 { return clampFraction((n/s - 1) / (n - 1)) },
		},
		{
			"Gustafson", func(f, n float64) float64 { return n - f*(n-1) },
			func(s, n float64) float64 { return clampFraction((n - s) / (n - 1)) },
		},
	}
}

// clampFraction limits a noisy estimate to [0, 1].
func clampFraction(f float64) float64 { return min(max(f, 0), 1) }

// speedup is a measured speedup relative to one core.
type speedup struct {
	name   string
	cores  float64
	factor float64
}

// speedups compares two runs of the same load. The throughput ratio includes contention with the
// load generator. The CPU ratio estimates the speedup on dedicated, fully used cores.
func speedups(one, many *benchmark) []speedup {
	n := float64(many.cores) / float64(one.cores)
	return []speedup{
		{"throughput", n, many.perSecond() / one.perSecond()},
		{"CPU per span", n, n * one.micros(one.usage.CPU) / many.micros(many.usage.CPU)},
	}
}

func predictedCores() []float64 { return []float64{1, 2, 4, 8} }

// predictions returns a table row for each law, with the fitted fraction and predicted speedups.
func (s speedup) predictions() (rows []string) {
	for _, l := range laws() {
		f := l.fit(s.factor, s.cores)
		row := fmt.Sprintf("| %s | %.2f | %s | %.2f |", s.name, s.factor, l.name, f)
		for _, n := range predictedCores() {
			row += fmt.Sprintf(" %.2f |", l.speedup(f, n))
		}

		rows = append(rows, row)
	}
	return rows
}
