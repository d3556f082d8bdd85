package spanclass

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPhraseDoesNotMatchInsideWord(t *testing.T) {
	assert.True(t, isExpectedError([]byte("TaskCanceledException")))
	assert.True(t, isExpectedError([]byte("jwt validation failed: token is expired")))
	assert.False(t, isExpectedError([]byte("cache invalidation failed")))
}
