package symptom

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWithReason(t *testing.T) {
	others := []string{"HTTP 500", "upstream returned 500: internal error", "upstream returned 503: maintenance"}

	assert.Equal(t, "HTTP 503: maintenance", WithReason("HTTP 503", others))
	assert.Equal(t, "HTTP 503: overloaded", WithReason("HTTP 503", []string{"order 5031 failed", "charge failed: 503 overloaded"}))
	assert.Equal(t, "HTTP 500", WithReason("HTTP 500", others))
	assert.Equal(t, "HTTP 429", WithReason("HTTP 429", others))
	assert.Equal(t, "connection refused", WithReason("connection refused", others))
}
