// Package cause ranks the services that could explain a set of symptoms. It reads no clock and does
// no I/O.
//
// The model is naive Bayes over single faults with a leaky noisy-OR (Pearl 1988, §4.3.2). Each
// candidate assigns probabilities to its symptoms (see Hypotheses), and any symptom may also occur
// with the leak probability. Expected but absent symptoms count against a candidate. "None of
// these" is a separate hypothesis, and a machine-wide slowdown is marginalized out.
package cause

import (
	"cmp"
	"math"
	"slices"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Candidate is a root cause hypothesis.
type Candidate struct {
	Service string
	Kind    diagnosisv1.CauseKind
	// Weight is the relative prior probability. It must be positive.
	Weight float64
	// Expect holds the probability, in (0, 1), that the cause produces each symptom.
	Expect map[Symptom]float64
}

// Prior holds the model parameters.
type Prior struct {
	// Leak is the probability, in (0, 1), of a symptom that the cause does not explain.
	Leak float64
	// None is the probability, in (0, 1), that no candidate is the cause. The remainder is divided
	// among the candidates by weight.
	None float64
	// NoneLeak is the probability, in (0, 1), of any symptom if no candidate is the cause.
	NoneLeak float64
	// Disturbance and NoneDisturbance are the probabilities, in [0, 1), of a machine-wide slowdown
	// with and without a candidate cause. SlowLeak is the minimum leak of latency symptoms during
	// one.
	Disturbance, NoneDisturbance, SlowLeak float64
}

// DefaultPrior returns the prior used for incidents. None is high so that a single symptom is not
// conclusive.
func DefaultPrior() Prior {
	return Prior{Leak: 0.05, None: 0.4, NoneLeak: 0.05, Disturbance: 0.05, NoneDisturbance: 0.4, SlowLeak: 0.3}
}

// Ranked holds a candidate's index and posterior probability.
type Ranked struct {
	Candidate  int
	Confidence float64
}

// Rank returns all candidates by descending probability, with ties in index order. The remainder to
// 1 is the probability of none. symptoms maps each observable symptom to whether it is present.
func Rank(candidates []Candidate, symptoms map[Symptom]bool, p Prior) []Ranked {
	if len(candidates) == 0 {
		return nil
	}
	total := 0.0
	for i := range candidates {
		total += candidates[i].Weight
	}
	logs := make([]float64, len(candidates)+1)
	known := backgrounds(symptoms, p.Leak, p.Disturbance, p.SlowLeak)
	for i, c := range candidates {
		logs[i] = math.Log((1-p.None)*c.Weight/total) + logLikelihood(c.Expect, symptoms, known)
	}
	logs[len(candidates)] = math.Log(p.None) + logLikelihood(nil, symptoms, backgrounds(symptoms, p.NoneLeak, p.NoneDisturbance, p.SlowLeak))
	top, sum := slices.Max(logs), 0.0
	for _, l := range logs {
		sum += math.Exp(l - top)
	}
	out := make([]Ranked, len(candidates))
	for i := range out {
		out[i] = Ranked{i, math.Exp(logs[i]-top) / sum}
	}
	slices.SortStableFunc(out, func(a, b Ranked) int { return cmp.Compare(b.Confidence, a.Confidence) })
	return out
}

// background is a background state: normal or a machine-wide slowdown.
type background struct {
	log            float64 // log joint probability with all symptoms unexplained
	leak, slowLeak float64 // leak of other and of latency symptoms
}

func (b background) leakFor(s Symptom) float64 {
	if s.Family() == Slow {
		return b.slowLeak
	}
	return b.leak
}

func backgrounds(symptoms map[Symptom]bool, leak, disturbance, slowLeak float64) []background {
	out := []background{{math.Log(1 - disturbance), leak, leak}}
	if disturbance > 0 {
		out = append(out, background{math.Log(disturbance), leak, max(leak, slowLeak)})
	}
	for i := range out {
		out[i].log += out[i].unexplained(symptoms)
	}
	return out
}

// unexplained returns log P(symptoms) under the leak alone. Counting first makes it independent of
// map order.
func (b background) unexplained(symptoms map[Symptom]bool) float64 {
	var others, delays [2]float64
	for s, seen := range symptoms {
		n := &others
		if s.Family() == Slow {
			n = &delays
		}
		if seen {
			n[1]++
		} else {
			n[0]++
		}
	}
	return others[1]*math.Log(b.leak) + others[0]*math.Log(1-b.leak) + delays[1]*math.Log(b.slowLeak) + delays[0]*math.Log(1-b.slowLeak)
}

// logLikelihood returns log P(symptoms | cause), marginalized over the background states.
func logLikelihood(expect map[Symptom]float64, symptoms map[Symptom]bool, states []background) float64 {
	var logs []float64
	for _, a := range states {
		logs = append(logs, a.log+a.logRatio(expect, symptoms))
	}
	top, sum := slices.Max(logs), 0.0
	for _, l := range logs {
		sum += math.Exp(l - top)
	}
	return top + math.Log(sum)
}

// logRatio returns the log-likelihood ratio of a cause to the leak alone. Summing in sorted order
// preserves ties.
func (b background) logRatio(expect map[Symptom]float64, symptoms map[Symptom]bool) float64 {
	terms := make([]float64, 0, len(expect))
	for s, p := range expect {
		seen, known := symptoms[s]
		leak := b.leakFor(s)
		q := 1 - (1-leak)*(1-p)
		switch {
		case !known:
		case seen:
			terms = append(terms, math.Log(q/leak))
		default:
			terms = append(terms, math.Log((1-q)/(1-leak)))
		}
	}
	slices.Sort(terms)
	sum := 0.0
	for _, t := range terms {
		sum += t
	}
	return sum
}
