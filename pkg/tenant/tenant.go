// Package tenant carries the tenant of a request through contexts and gRPC calls.
//
// The public listeners determine the tenant and call NewContext. Every call made with that context
// sends it as metadata, and the called service reads it with FromContext. Services trust this
// metadata, so their ports must not be reachable by clients.
package tenant

import (
	"cmp"
	"context"

	"google.golang.org/grpc/metadata"
)

// Default is the tenant of requests that name none.
const Default = "default"

const metadataKey = "triflow-tenant-bin"

type contextKey struct{}

// NewContext returns a context scoped to the tenant id, or to Default if id is empty. It replaces
// any tenant in the outgoing gRPC metadata.
func NewContext(ctx context.Context, id string) context.Context {
	id = cmp.Or(id, Default)
	md, ok := metadata.FromOutgoingContext(ctx)
	if !ok {
		md = metadata.MD{}
	}
	md.Set(metadataKey, id)
	return metadata.NewOutgoingContext(context.WithValue(ctx, contextKey{}, id), md)
}

// FromContext returns the tenant set by NewContext, else the one sent by the calling service, else
// Default.
func FromContext(ctx context.Context) string {
	if id, ok := ctx.Value(contextKey{}).(string); ok {
		return id
	}
	if ids := metadata.ValueFromIncomingContext(ctx, metadataKey); len(ids) > 0 {
		return cmp.Or(ids[0], Default)
	}
	return Default
}

// Propagate returns a context whose outgoing calls carry the tenant of ctx, even if its outgoing
// metadata was replaced or names another tenant.
func Propagate(ctx context.Context) context.Context { return NewContext(ctx, FromContext(ctx)) }
