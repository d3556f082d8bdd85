// Package body extracts display text and template mining input from log record bodies.
//
// Strings are used unchanged, bytes are rendered as base64 and other values as JSON. Mining uses
// only the message field of a map, if it has one, and replaces bytes with a wildcard.
package body
