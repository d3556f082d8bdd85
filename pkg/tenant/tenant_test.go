package tenant

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/metadata"
)

// received returns the context in which a server handles a call made with ctx.
func received(ctx context.Context) context.Context {
	md, _ := metadata.FromOutgoingContext(ctx)
	return metadata.NewIncomingContext(context.Background(), md)
}

func TestDefaultTenant(t *testing.T) {
	assert.Equal(t, Default, FromContext(t.Context()))
	assert.Equal(t, Default, FromContext(NewContext(t.Context(), "")))
}

func TestTenantCrossesSeveralCalls(t *testing.T) {
	first := received(NewContext(t.Context(), "acme"))
	assert.Equal(t, "acme", FromContext(first))
	assert.Equal(t, "acme", FromContext(received(Propagate(first))))
}

func TestPropagateOverridesForwardedMetadata(t *testing.T) {
	ctx := metadata.NewOutgoingContext(NewContext(t.Context(), "acme"), metadata.Pairs(metadataKey, "other"))
	assert.Equal(t, "acme", FromContext(received(Propagate(ctx))))
}

func TestValidate(t *testing.T) {
	for _, id := range []string{Default, "Team-1_a.b", strings.Repeat("a", 64)} {
		assert.NoError(t, Validate(id))
	}

	for _, id := range []string{"", ".", "..", "a/b", "a|b", "a b", "a\x00", "é", strings.Repeat("a", 65)} {
		assert.Error(t, Validate(id), "%q", id)
	}
}

func TestMapAddsTenantsOnlyOnGet(t *testing.T) {
	m := NewMap(func() *int { return new(int) })
	*m.Get("acme") = 1
	assert.Equal(t, 1, *m.Peek("acme"))
	assert.Zero(t, *m.Peek("globex"))
	m.Delete("acme")
	assert.Empty(t, m.All())
}
