package explain

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/diff"
)

func TestRelatedMessageDoesNotReplaceAReason(t *testing.T) {
	tests := []struct{ name, own, related, want string }{
		{name: "no message", related: "invoice has no currency", want: "invoice has no currency"},
		{name: "only a type", own: "System.InvalidOperationException", related: "the pool is full", want: "the pool is full"},
		{name: "a part of the related message", own: "connection refused", related: "dial db: connection refused", want: "dial db: connection refused"},
		{name: "a reason", own: "connect ECONNREFUSED 10.0.0.7:3306", related: "unexpected status 500 from billing", want: "connect ECONNREFUSED 10.0.0.7:3306"},
	}
	for _, test := range tests {
		assert.Equal(t, test.want, quoteOf(&diff.Symptom{Quote: test.own, Related: test.related}), test.name)
	}
}
