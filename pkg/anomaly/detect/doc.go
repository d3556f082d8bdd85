// Package detect finds anomalies in a time series by comparing each point with a rolling baseline:
//
//	[ baseline: last Window normal points ][ guard ][ point under test ]
//
// The guard delays points so that the onset of an anomaly does not contaminate the baseline.
// Suspect points are excluded until enough occur in a row to be accepted as a new level.
//
// A point's score is the minimum of three distances:
//   - Robust: from the median, in units of 1.4826 · MAD.
//   - EWMA: from the exponentially weighted mean, in units of its deviation (West 1979). Point k
//     has weight max(Alpha, 1/k).
//   - Count-based, if the number of observations is known: the signed root of the G statistic,
//     binomial for ratios and Poisson for rates. It remains valid for small counts and zero
//     baselines.
//
// Each kind of series has a minimum scale, which covers constant baselines and sampling noise, and
// a minimum effect size. Non-finite points and those with too few observations are not scored.
// Durations are compared as logarithms, because their noise is multiplicative.
//
// An anomaly opens when at least two of the last five points deviate in the same direction, are the
// majority since the first of them, each score half the threshold, and together reach it
// (Stouffer's Σz/√n). It closes after several normal points or when the new level is accepted.
//
// The package reads no clock and does no I/O.
package detect
