package auth

import (
	"context"
	"fmt"
	"strings"
)

// Role is a bit set of permissions. The zero value grants none.
type Role uint8

const (
	// Send allows sending telemetry.
	Send Role = 1 << iota
	// Read allows reading data.
	Read
	write
	// Operate allows reading, changing policies and documents, approving plans and deleting data.
	Operate = Read | write
)

// roles lists the named roles, most privileged first.
var roles = []struct {
	Role
	name string
}{{Operate, "operate"}, {Read, "read"}, {Send, "send"}}

// ParseRole parses "send", "read" or "operate".
func ParseRole(name string) (Role, error) {
	for _, r := range roles {
		if r.name == name {
			return r.Role, nil
		}
	}
	return 0, fmt.Errorf("must be send, read or operate, got %q", name)
}

// Includes reports whether r has every permission in want. It returns false if want is zero.
func (r Role) Includes(want Role) bool { return want != 0 && r&want == want }

// String returns the comma-separated role names, omitting implied ones.
func (r Role) String() string {
	var names []string
	for _, known := range roles {
		if r.Includes(known.Role) {
			names = append(names, known.name)
			r &^= known.Role
		}
	}
	return strings.Join(names, ", ")
}

// Caller is an authenticated identity.
type Caller struct {
	Name string
	Role Role
	// Tenant is the only tenant to which Role applies.
	Tenant string
	// AgentDocuments lists the documents that the caller may receive over OpAMP, as patterns for
	// path.Match. It must not be modified.
	AgentDocuments []string
}

type callerKey struct{}

// WithCaller returns a context that carries c.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerFromContext returns the caller in ctx, or the zero Caller, which has no permissions.
func CallerFromContext(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}
