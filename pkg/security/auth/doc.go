// Package auth provides TLS, authentication and authorization for public listeners. Callers present
// a static bearer token from the auth file or a JWT from an OpenID Connect issuer, which determines
// their role and tenant. Without an auth file, a listener that other hosts can reach admits only a
// generated token, and senders to the default tenant. A nil Authenticator uses plaintext and allows
// all requests for any tenant.
//
// Browsers exchange a static token or an OpenID Connect authorization code for a session, which is
// an encrypted cookie. The server stores only the IDs of the sessions that users have ended.
//
// Only the SHA-256 hashes of tokens are kept. They are indexed by prefix and compared in constant
// time, and tokens never appear in logs or errors. Tokens must be random: a password could be
// recovered from its hash.
//
// Authentication fails closed. An unreachable issuer results in Unavailable so that clients retry;
// tokens verified earlier remain valid until they expire. If a file cannot be reloaded, the
// previous configuration stays active.
package auth
