package entity

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCommitURL(t *testing.T) {
	for repository, want := range map[string]string{
		"https://git.example/shop/cart":                   "https://git.example/shop/cart/commit/0a1b2c3",
		"https://git.example/shop/cart.git/":              "https://git.example/shop/cart/commit/0a1b2c3",
		"http://ci:password@git.example:3000/a/b/cart":    "http://git.example:3000/a/b/cart/commit/0a1b2c3",
		"git@git.example:shop/cart.git":                   "https://git.example/shop/cart/commit/0a1b2c3",
		"ssh://git@git.example:2222/shop/cart.git":        "https://git.example/shop/cart/commit/0a1b2c3",
		"https://bitbucket.org/shop/cart":                 "https://bitbucket.org/shop/cart/commits/0a1b2c3",
		"https://git.example/shop/cart?access_token=abcd": "",
		"https://git.example/shop/cart (old)":             "",
		"file:///src/cart":                                "",
		"":                                                "",
	} {
		assert.Equal(t, want, commitURL(repository, "0a1b2c3"), repository)
	}
	assert.Empty(t, commitURL("https://git.example/shop/cart", "main"))
}

func TestCompareURL(t *testing.T) {
	const cart, shop = "https://git.example/shop/cart", "https://bitbucket.org/shop/cart"

	assert.Equal(t, cart+"/compare/0a1b2c3...4d5e6f7", CompareURL(cart+"/commit/0a1b2c3", cart+"/commit/4d5e6f7"))
	assert.Equal(t, shop+"/branches/compare/4d5e6f7%0D0a1b2c3", CompareURL(shop+"/commits/0a1b2c3", shop+"/commits/4d5e6f7"))
	assert.Empty(t, CompareURL(cart+"/commit/0a1b2c3", cart+"/commit/0a1b2c3"))
	assert.Empty(t, CompareURL(cart+"-old/commit/0a1b2c3", cart+"/commit/4d5e6f7"))
	assert.Empty(t, CompareURL("", cart+"/commit/4d5e6f7"))
}
