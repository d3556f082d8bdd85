// Package adaptive runs the control loop that adjusts tail sampling thresholds and SDK sampling
// probabilities to the reported traffic. It also aggregates the results of shadow evaluation.
package adaptive
