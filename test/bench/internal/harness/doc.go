// Package harness starts and monitors the processes and fakes that the benchmark suites share.
package harness
