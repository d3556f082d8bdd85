// Package auth says who may come in, and over which transport: TLS, bearer tokens of a file, and tokens of OpenID Connect.
//
//	address ─► Control.Listen ─► TLS, with the certificates as they are now
//	Authorization ─► Control.Identify ─► Caller ─► Control.Permit(role)
//	                       │
//	                   entry in the file, or issuer ─► its claims give role and tenant
//
// The nil Control has plain text and lets everybody do everything, as whichever tenant he says.
//
// # What is kept and shown of a token
//
// Only its SHA-256 is kept. Tokens are found by the first bytes of that and compared by all of it in constant time. No token is
// logged or given in an error. That takes tokens nobody can guess: a password would be found from its hash.
//
// # What fails
//
// Nothing that is unclear lets anybody in. An issuer that does not answer is UNAVAILABLE, so that senders come again; those whose
// tokens it has vouched for before are known until the tokens expire. Files that cannot be used leave what was read before in force.
package auth
