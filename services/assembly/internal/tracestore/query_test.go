package tracestore

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseCursorRejectsWrongLength(t *testing.T) {
	for _, cursor := range []string{"x", string(make([]byte, cursorLen+7))} {
		_, err := ParseCursor(cursor)
		require.ErrorContains(t, err, "must be 24 bytes")
	}
}
