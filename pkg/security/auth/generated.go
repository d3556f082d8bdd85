package auth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/triflow/triflow/pkg/tenant"
)

// GeneratedTokenName is the caller name of the generated token.
const GeneratedTokenName = "operator"

// NewWithGeneratedToken is like New for a listener that must not be open although cfg has no auth
// file. It admits the token of deps.Shared, which has every role in every tenant, and senders to the
// default tenant.
func NewWithGeneratedToken(cfg Config, deps Deps) (*Authenticator, error) {
	a, err := newAuthenticator(cfg, deps)
	if err != nil {
		return nil, err
	}

	a.credentials = &generatedCredentials{shared: deps.Shared, current: newCredentials(defaultSessionDuration)}

	return a, nil
}

// HasGeneratedToken reports whether a was created by NewWithGeneratedToken. Requests with the token
// then select their tenant as they do without authentication.
func (a *Authenticator) HasGeneratedToken() bool {
	if a == nil {
		return false
	}

	_, isGenerated := a.credentials.(*generatedCredentials)

	return isGenerated
}

// checkGeneratedToken returns an *Error unless a sender to requestedTenant has the generated token.
func (a *Authenticator) checkGeneratedToken(ctx context.Context, authorization, requestedTenant string) error {
	if BearerToken(authorization) == "" {
		return a.countRejection(ctx, &Error{"no_token", codes.Unauthenticated, fmt.Sprintf(
			`tenant %.64q requires a token; without one, other hosts can send only to the tenant %q. Set the header Authorization: Bearer <token>, `+
				`with a send token of --auth-file, or with the token that "triflow tools token" prints`, requestedTenant, tenant.Default)})
	}

	_, err := a.Authenticate(ctx, authorization)

	return err
}

// generatedCredentials follows the token of the shared state. It is safe for concurrent use.
type generatedCredentials struct {
	shared SharedState

	mu      sync.Mutex // guards the fields below
	token   string
	current *credentials
}

// Get returns credentials that admit nobody until the token is known.
func (g *generatedCredentials) Get() *credentials {
	token := g.shared.Token()

	g.mu.Lock()
	defer g.mu.Unlock()

	if token == g.token {
		return g.current
	}

	caller := Caller{Name: GeneratedTokenName, Role: Operate | Send, Tenant: tenant.Default, AgentDocuments: []string{"agent.*"}}

	g.token = token
	g.current = newCredentials(defaultSessionDuration)
	_ = g.current.addToken(sha256.Sum256([]byte(token)), caller) // without the token, nobody is admitted

	return g.current
}
