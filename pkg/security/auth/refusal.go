package auth

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Refusal is the error of a request that may not come in. Its status is UNAUTHENTICATED, PERMISSION_DENIED, or UNAVAILABLE when an
// issuer does not answer.
type Refusal struct {
	// Reason is a word of a closed set: no_token, unknown_token, expired_token, issuer, role, tenant.
	Reason string
	code   codes.Code
	text   string
}

// What has nothing of the request in it.
var (
	errNoToken = &Refusal{"no_token", codes.Unauthenticated, "no token, want one as Authorization: Bearer <token>"}
	errUnknown = &Refusal{"unknown_token", codes.Unauthenticated, "the token is not known"}
	errExpired = &Refusal{"expired_token", codes.Unauthenticated, "the token has expired"}
	errIssuer  = &Refusal{"issuer", codes.Unavailable, "the issuer of the token cannot be asked now"}
)

// Challenge is what WWW-Authenticate says with status 401 (RFC 6750 §3).
const Challenge = `Bearer realm="triflow"`

// Error implements error.
func (r *Refusal) Error() string { return r.text }

// GRPCStatus is what gRPC answers with.
func (r *Refusal) GRPCStatus() *status.Status { return status.New(r.code, r.text) }
