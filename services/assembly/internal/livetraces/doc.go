// Package livetraces buffers spans by trace until a timeout or a limit closes the trace. Spans stay
// encoded in the batches that delivered them.
package livetraces
