package multivariate

import (
	"math"
	"math/rand/v2"
	"slices"
)

const (
	sampleRows       = 256
	maxTrainInterval = 1024 // rows
	forestTrees      = 50
	svmNu            = 0.1
)

// sampledModel is an Isolation Forest or a One-Class SVM that is retrained on a reservoir sample.
type sampledModel struct {
	method           Method
	random           *rand.Rand
	sample           [][]float64
	seen, untilTrain int

	score          func(features []float64) float64 // larger for outliers; nil before training
	metrics        int                              // at the time of training
	median, spread float64                          // of the scores of the sample
}

func newSampledModel(method Method) *sampledModel {
	return &sampledModel{method: method, random: rand.New(rand.NewPCG(1, 1)), untilTrain: WarmUp}
}

func (s *sampledModel) add(row []float64) {
	s.seen, s.untilTrain = min(s.seen+1, horizon), s.untilTrain-1
	if len(s.sample) < sampleRows {
		s.sample = append(s.sample, slices.Clone(row))
	} else if i := s.random.IntN(s.seen); i < sampleRows {
		s.sample[i] = slices.Clone(row)
	}
}

func (s *sampledModel) reset(metric int) {
	s.seen = len(s.sample) // replaces the sample sooner
	for _, row := range s.sample {
		if metric < len(row) {
			row[metric] = math.NaN()
		}
	}
}

// trainIfDue replaces the current row of b. If training fails, the previous model remains in use.
func (s *sampledModel) trainIfDue(b *baseline) {
	if s.untilTrain > 0 {
		return
	}

	s.untilTrain = min(s.seen/2, maxTrainInterval)
	var rows [][]float64
	for _, row := range s.sample {
		if b.standardize(row) > 0 {
			rows = append(rows, features(b, len(b.metrics)))
		}
	}

	score, err := s.fit(rows, 2*len(b.metrics))
	if err != nil {
		return
	}

	scores := make([]float64, len(rows))
	for i, row := range rows {
		scores[i] = score(row)
	}
	slices.Sort(scores)

	s.score = score
	s.metrics = len(b.metrics)
	s.median = scores[len(scores)/2]
	s.spread = max(scores[len(scores)*9/10]-s.median, 1e-3)
}

func (s *sampledModel) fit(rows [][]float64, width int) (func([]float64) float64, error) {
	kernel := svmKernel(linearKernel)
	switch s.method {
	case IsolationForest:
		forest, err := fitForest(rows, forestOptions{Trees: forestTrees, SampleSize: sampleRows}, s.random)
		return forest.Score, err
	case SVMRBF:
		kernel = rbfKernel(1 / float64(width))
	case SVMPolynomial:
		kernel = polynomialKernel(1/float64(width), 1, 3)
	}

	model, err := fitSVM(rows, kernel, svmNu)
	return func(row []float64) float64 { return -model.Decision(row) }, err
}

// features maps the z-scores and residuals of the first n metrics to (0, 1]. Residuals expose broken
// correlations to axis-parallel splits. Outliers in either direction approach the origin, from which
// a One-Class SVM separates the sample.
func features(b *baseline, n int) []float64 {
	similarity := func(z float64) float64 { return 1 / (1 + square(z/significantZ)) }
	out := make([]float64, 0, 2*n)
	for i := range n {
		out = append(out, similarity(b.z[i]), similarity(float64(b.metrics[i].residual)))
	}
	return out
}

// distance scores the current row of b, scaled so that the sample has a median of 1 and a 90th
// percentile of 2 for the bounded scores of a forest, and of 1.5 otherwise.
func (s *sampledModel) distance(b *baseline) float64 {
	if s.score == nil {
		return 0
	}

	excess := (s.score(features(b, s.metrics)) - s.median) / s.spread
	if s.method != IsolationForest {
		excess /= 2
	}
	return max(0, 1+excess)
}
