// Package flush closes due traces, inspects them, applies their sampling decisions and commits the
// results in bounded rounds.
package flush
