// Command bench benchmarks the triflow binary as a black box and writes the results to sections of
// docs/benchmarks.md. Its suites are the packages ingestion, sampling, assembly and system under
// internal. With -baseline or -collector, it instead compares Triflow with another binary in
// alternating rounds. With -baseline and -only metrics, it compares the cost of OTLP metrics,
// and with -only fleet the cost of watching many services. With -only day, it replays a day of those
// services into a binary that was built with the tag "replay". With -only tenants, it measures the
// notifications of simultaneous faults in many tenants. With -only recording, it plays a recording of
// the lab at its original speed.
//
// Uncompressed requests never reuse trace or span IDs. Only acknowledged exports count, and a suite
// fails unless the ledgers match them exactly. CPU and memory are those of the measured process
// alone, but the load generator competes for the same cores.
package main
