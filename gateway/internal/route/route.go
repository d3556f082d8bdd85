// Package route provides an HTTP multiplexer whose routes can be listed.
package route

import (
	"net/http"
)

// Mux is an http.ServeMux that records its patterns. The zero value is ready to use. Registration
// is not safe for concurrent use.
type Mux struct {
	http.ServeMux
	Patterns []string
}

// Handle registers h for pattern.
func (m *Mux) Handle(pattern string, h http.Handler) {
	m.ServeMux.Handle(pattern, h)
	m.Patterns = append(m.Patterns, pattern)
}

// HandleFunc registers h for pattern.
func (m *Mux) HandleFunc(pattern string, h http.HandlerFunc) { m.Handle(pattern, h) }
