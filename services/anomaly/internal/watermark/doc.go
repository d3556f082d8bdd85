// Package watermark estimates up to which event time the telemetry of each service has been stored.
//
// It works in two steps. The frontier of a signal is the receive time before which all of its
// batches have been processed. It follows the wall clock while Triflow is idle and stops during a
// backlog or an outage. The position of a sender is the latest event time received from it before the
// frontier, plus the time from then to the frontier, minus Grace. A constant delay or clock offset
// therefore shifts only that sender, and a recording advances as fast as it is processed.
//
// Watermarks are estimates and can decrease. Times are in Unix nanoseconds, and 0 means unknown.
// The package reads no clock.
package watermark
