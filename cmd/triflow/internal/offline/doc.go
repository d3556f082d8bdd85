// Package offline reads telemetry from files or backends and sends it to services in the same process.
//
// A request may hold 1 GiB after decompression, and the zstd window may be up to 2 GiB. IDs in JSON may be
// hex or base64.
//
// A damaged record is skipped with a warning that gives its file and its line or byte offset. The first five
// of a file are listed, and the others are counted. Reading resumes at the next length-prefixed message, the
// next compact export request, or the next line that begins with { or [. A truncated JSON document is skipped
// entirely. A damaged compressed stream is read up to the damage. A stream that was appended to a truncated
// stream, or to a stream of another format, can be skipped with it.
//
// On a terminal, standard error shows the progress. A run has no time limit, but fails if ingestion or
// analysis makes no progress for 10 minutes.
package offline
