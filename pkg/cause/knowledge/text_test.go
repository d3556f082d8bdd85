package knowledge

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSymptomsOfErrorTexts(t *testing.T) {
	for text, want := range map[string]string{
		// From recordings.
		"FileNotFoundError":                                "",
		"NamespaceNotFound: config.system.sessions":        "",
		"Auto-Encrypt-TLS: false":                          "",
		"ENOTFOUND":                                        "dns_errors",
		"*net.DNSError":                                    "dns_errors",
		"lookup cart: no such host":                        "dns_errors",
		"CERT_HAS_EXPIRED":                                 "tls_errors",
		"agent.ndjson: no space left on device":            "disk_full",
		"Knex: Timeout acquiring a connection.":            "pool_timeout timed_out_calls",
		"Error 1205 (HY000): Lock wait timeout exceeded":   "timed_out_calls lock_errors",
		"FATAL:  sorry, too many clients already":          "connection_limit",
		"cannot execute INSERT in a read-only transaction": "read_only",

		// Similar texts.
		"java.lang.OutOfMemoryError":         "out_of_memory",
		"remote error: tls: bad certificate": "tls_errors",
		"ModuleNotFoundError":                "",
		"layout of memory is invalid":        "",
		"block timeout":                      "timed_out_calls",
		"spool size limit":                   "",
		"unknown barcode 429":                "",
		"bitrate limit exceeded":             "",
	} {
		var names []string

		for _, s := range Default().Symptoms {
			if s.Text != nil && s.Text.MatchString(text) {
				names = append(names, string(s.Name))
			}
		}

		assert.Equal(t, want, strings.Join(names, " "), text)
	}
}
