// Package model defines the in-memory view of a trace, its summary and their encodings. It performs
// no I/O.
package model
