package source

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAliasOfReportedChange(t *testing.T) {
	aliases := map[string]string{"legacy-cart": "cart", "post": "mail,namespace=ops"}
	for id, want := range map[string]string{
		"legacy-cart":                "cart",
		"legacy-cart,namespace=shop": "cart,namespace=shop",
		"post,namespace=shop":        "mail,namespace=ops",
		"web":                        "web",
	} {
		require.Equal(t, want, resolveAlias(id, aliases), id)
	}
}
