// Package detect compares each window of telemetry with the profile of its tenant, and reports the evidence of harm.
//
// A Detector sees each window once and never sees a later one. It keeps no alert: package alert adds up its
// observations. Most tests are one step of a CUSUM (Page, "Continuous inspection schemes", Biometrika 41, 1954). If the
// profile holds and requests are independent, such a test raises a false alarm at most once in e^Threshold windows (Lorden
// 1971). Bursts and drift break these assumptions, so the profile is taken to be worse than it was.
//
// Each file has one family of tests. thresholds.go has the tuned numbers. Times are in Unix milliseconds. Nothing in the
// package is safe for concurrent use.
//
// # Entities without traces
//
// Request histograms and counters have the same profiles and tests as traces. They name no owner, so their
// harm flows along the calls that metrics show. Their slowest requests are estimated from the sum of the
// durations, so they count only while the mean is at least 1.5 times the usual mean. The request metrics of a
// traced service, or of its proxy, raise an alert only if its spans lack most of the failures.
//
// All metrics of a service are tested for 5 minutes after its spans begin, because those have no baseline
// yet, and while its spans are lost. They are lost if its busiest request metric keeps half of its rate, and
// at least 0.5 requests per second, for a minute without spans. That is a notice.
//
// A gauge of latency or errors raises an alert if it stays above its usual range for 75 s, or sooner in an
// outage. Memory and CPU usage must quadruple, and do not page. A gauge of the latency of calls that names no
// peer is not tested, because it includes polls and idle connections. Single spikes of different replicas are
// not a slowdown. Until a latency gauge has 50 points, its usual range is widened by their scatter. A backlog
// pages. The first 2 minutes after a deploy or a restart do not count.
//
// The gauges of all replicas form one series, so a new pod has the baseline of its predecessors. A counter of
// errors that appears while its process is already measured rose from zero. If the server-wide metrics of a
// running exporter are stale for a minute, the monitored system is likely unreachable.
//
// # Long polls
//
// Well-known methods are long polls by their name. Others are learned: no request waits for the call, and its
// slow calls succeed after the same duration of at least 5 s. If the caller sends no spans, the server span
// suffices: its requests wait for no dependency, have taken varying times above 5 s for 5 minutes, and then
// succeed after the same 20 s or more.
package detect
