package auth

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
)

// Error is an authentication or authorization failure. Its gRPC code is Unauthenticated,
// PermissionDenied or, if the issuer or the shared state is unreachable, Unavailable.
type Error struct {
	// Reason is one of no_token, unknown_token, expired_token, issuer, role, tenant, session,
	// state and login.
	Reason  string
	code    codes.Code
	message string
}

var (
	errNoToken             = &Error{"no_token", codes.Unauthenticated, "missing token; set the header Authorization: Bearer <token>"}
	errInvalidToken        = &Error{"unknown_token", codes.Unauthenticated, "invalid token"}
	errExpired             = &Error{"expired_token", codes.Unauthenticated, "token has expired"}
	errNotStaticToken      = &Error{"login", codes.Unauthenticated, "only static tokens can be exchanged for a session; sign in through the token's issuer"}
	errInvalidSession      = &Error{"session", codes.Unauthenticated, "session is no longer valid"}
	errSessionExpired      = &Error{"session", codes.Unauthenticated, "session has expired"}
	errSessionsUnavailable = &Error{"session", codes.Unavailable, "sessions cannot be checked until the sampling service is available"}
	errTokenUnavailable    = &Error{"state", codes.Unavailable, "the generated token cannot be checked until the sampling service is available"}
	errIssuerUnavailable   = &Error{"issuer", codes.Unavailable, "token issuer is unavailable"}
)

// Challenge is the WWW-Authenticate value for 401 responses (RFC 6750, section 3).
const Challenge = `Bearer realm="triflow"`

// Error implements error.
func (e *Error) Error() string { return e.message }

// GRPCStatus returns the error as a gRPC status. The errors of tokens, roles and tenants have a reason.
func (e *Error) GRPCStatus() *status.Status {
	reasons := map[string]rpc.Reason{
		"no_token": rpc.ReasonTokenMissing, "unknown_token": rpc.ReasonTokenInvalid, "expired_token": rpc.ReasonTokenExpired,
		"role": rpc.ReasonRoleRequired, "tenant": rpc.ReasonTenantMismatch,
	}
	if reason, ok := reasons[e.Reason]; ok {
		return status.Convert(rpc.Error(e.code, reason, e.message))
	}
	return status.New(e.code, e.message)
}
