// Package program builds the triflow binary and runs it as a child process for tests and
// benchmarks. It captures the output and reads CPU and memory usage from /proc.
package program
