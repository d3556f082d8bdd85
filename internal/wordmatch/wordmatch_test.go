package wordmatch

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPatternDoesNotMatchInsideWord(t *testing.T) {
	pattern := MustCompile(`(?i)enotfound|lock.*timeout|refused|429|超时`)

	for text, want := range map[string]bool{
		"getaddrinfo ENOTFOUND cart": true,
		"ConnectionRefusedError":     true,
		"ECONNREFUSED":               true,
		"connection_refused":         true,
		`failed:\nrefused`:           true,
		"block 7: lock timeout":      true,
		"连接超时":                       true,
		"block timeout":              false,
		"FileNotFoundError":          false,
		"order 1429":                 false,
		"trace af429":                false,
		"":                           false,
	} {
		assert.Equal(t, want, pattern.MatchString(text), text)
	}
}

func TestContainsName(t *testing.T) {
	for text, want := range map[string]bool{
		"db-host":                 true,
		"invalid --db-host.":      true,
		"db-hostname and db-host": true,
		"db-hostname":             false,
		"mongodb-host":            false,
		"db-host-2":               false,
	} {
		assert.Equal(t, want, ContainsName(text, "db-host"), text)
	}
}
