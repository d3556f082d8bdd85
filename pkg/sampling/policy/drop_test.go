package policy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDropsAll(t *testing.T) {
	const (
		keepErrors = "{name: errors, status: {codes: [error]}}"
		keepAll    = "{name: all, always: {}}"
	)

	for policies, want := range map[string]bool{
		"":         true,
		keepErrors: false,
		"{name: health, span: {operation: /health}, drop: true}":                                                                                 true,
		keepErrors + ", {name: all, always: {}, drop: true}":                                                                                     true,
		keepErrors + ", {name: rest, always: {}, drop: true, otherwise: true}":                                                                   false,
		keepErrors + ", {name: cart, always: {}, drop: true, service: cart}":                                                                     false,
		`{name: a, always: {}, expire_time: "2020-01-01T00:00:00Z"}`:                                                                             true,
		keepErrors + `, {name: a, always: {}, drop: true, expire_time: "2020-01-01T00:00:00Z"}`:                                                  false,
		keepErrors + `, {name: a, always: {}, expire_time: "2040-01-01T00:00:00Z"}`:                                                              false,
		keepAll + ", {name: a, status: {codes: [ok, error, unset]}, drop: true}":                                                                 true,
		keepAll + ", {name: a, status: {codes: [ok, unset]}, drop: true}":                                                                        false,
		keepErrors + ", {name: a, status: {codes: [error]}, drop: true}":                                                                         true,
		keepAll + ", {name: a, span_count: {min: 1}, drop: true}":                                                                                true,
		keepAll + ", {name: a, any_of: {conditions: [{status: {codes: [ok]}}, {none_of: {conditions: [{status: {codes: [ok]}}]}}]}, drop: true}": true,
		keepAll + ", {name: a, all_of: {conditions: [{span_count: {min: 1}}, {span: {operation: /health}}]}, drop: true}":                        false,
		keepErrors + ", {name: a, all_of: {scope: root, conditions: [{status: {codes: [error]}}]}, drop: true}":                                  false,
		"{name: a, span: {operation: /pay}}, {name: b, span: {operation: /pay}, drop: true}":                                                     true,
		"{name: a, span: {operation: /pay}}, {name: b, span: {operation: /health}, drop: true}":                                                  false,
		"{name: a, span: {operation: /pay}}, {name: b, span: {operation: /pay}, drop: true, service: cart}":                                      false,
	} {
		set, err := Read([]byte("policies: [" + policies + "]"))
		require.NoError(t, err)

		_, drops := DropsAll(set, time.Unix(1.8e9, 0))
		require.Equal(t, want, drops, policies)
	}
}

func TestDropsAllAfterLastExpiry(t *testing.T) {
	set, err := Read([]byte(`policies:
- {name: a, always: {}, expire_time: "2041-01-01T00:00:00Z"}
- {name: b, always: {}, expire_time: "2040-01-01T00:00:00Z"}`))
	require.NoError(t, err)

	from, drops := DropsAll(set, time.Unix(1.8e9, 0))
	require.True(t, drops)
	require.Equal(t, 2041, from.Year())
}
