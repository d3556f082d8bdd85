// Package soak tests "triflow ingestion" under overload and crashes. Clients send over both OTLP
// transports, and fake downstream services count every item while slowing down, stalling and
// dropping their streams.
//
// The overload test offers twice the downstream capacity, mixing request sizes, compression and
// stalled clients. Memory must stay below --memory-limit, every rejection must be retryable with a
// delay, and clients that retry must eventually succeed.
//
// The crash tests kill the process at random times, under load and during startup, with and without
// a simulated power failure. Every acknowledged item must be delivered exactly once, except in
// batches redelivered at their original position.
//
// The tests take seconds by default. TRIFLOW_TEST_SOAK=10m and TRIFLOW_TEST_KILLS=200 extend them.
package soak
