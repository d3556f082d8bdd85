// Package detect compares each window of telemetry with the profile of its tenant, and reports the evidence of harm.
//
// A Detector sees each window once and never sees a later one. It keeps no alert: package alert adds up its
// observations. Most tests are one step of a CUSUM (Page, "Continuous inspection schemes", Biometrika 41, 1954). If the
// profile holds and requests are independent, such a test raises a false alarm at most once in e^Threshold windows (Lorden
// 1971). Bursts and drift break these assumptions, so the profile is taken to be worse than it was.
//
// Each file has one family of tests. thresholds.go has the tuned numbers. Times are in Unix milliseconds. Nothing in the
// package is safe for concurrent use.
package detect
