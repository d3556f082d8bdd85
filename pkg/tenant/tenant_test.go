package tenant

import (
	"context"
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
