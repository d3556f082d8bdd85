package result

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTitleOmitsTheImportPathOfAGoError(t *testing.T) {
	for message, want := range map[string]string{
		"example.com/shop/cart.internalError: no currency": "cart.internalError: no currency",
		"*example.com/pq.Error: deadlock detected":         "pq.Error: deadlock detected",
		"*errors.errorString: no currency":                 "*errors.errorString: no currency",
		"data/prices.json: no such file":                   "data/prices.json: no such file",
	} {
		require.Equal(t, WithQuote("Requests fail", want), ForDisplay(WithQuote("Requests fail", message), strings.Clone))
	}
}
