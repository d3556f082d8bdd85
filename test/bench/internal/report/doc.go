// Package report summarizes latencies and writes benchmark results as Markdown.
package report
