package gateway

import (
	"context"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/pkg/rpc"
)

// headerKey is the context key of the HTTP response header.
type headerKey struct{}

// withHeader makes the response header h available to partialHeaderConn and limitedConn.
func withHeader(r *http.Request, h http.Header) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), headerKey{}, h))
}

// partialHeaderConn copies rpc.PartialHeader from backend responses to the HTTP response. The
// backend calls of one request must be sequential and precede the response body.
type partialHeaderConn struct{ grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c partialHeaderConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	var from metadata.MD
	err := c.ClientConnInterface.Invoke(ctx, method, in, out, append(slices.Clip(opts), grpc.Header(&from))...)
	if to, ok := ctx.Value(headerKey{}).(http.Header); ok {
		for _, address := range from.Get(rpc.PartialHeader) {
			if !slices.Contains(to.Values(rpc.PartialHeader), address) {
				to.Add(rpc.PartialHeader, address)
			}
		}
	}
	return err
}
