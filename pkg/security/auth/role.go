package auth

import (
	"context"
	"fmt"
	"strings"
)

// Role is what a caller may do; several of them are joined by |. The zero Role may do nothing.
type Role uint8

const (
	// Send is to send telemetry as one tenant.
	Send Role = 1 << iota
	// Read is to read all that is kept, of every tenant.
	Read
	// change is what Operate has beyond Read.
	change
	// Operate is to read, and to change policies and documents, approve plans and delete.
	Operate = Read | change
)

// roles are those that have a name, the strongest first.
var roles = []struct {
	Role
	name string
}{{Operate, "operate"}, {Read, "read"}, {Send, "send"}}

// ParseRole reads one role.
func ParseRole(name string) (Role, error) {
	for _, r := range roles {
		if r.name == name {
			return r.Role, nil
		}
	}
	return 0, fmt.Errorf("%q, want send, read or operate", name)
}

// May tells whether r includes all of want, which has to be something.
func (r Role) May(want Role) bool { return want != 0 && r&want == want }

// String gives the names, without those that another one includes.
func (r Role) String() string {
	var names []string
	for _, known := range roles {
		if r.May(known.Role) {
			names = append(names, known.name)
			r &^= known.Role
		}
	}
	return strings.Join(names, ", ")
}

// Caller is who a token stands for.
type Caller struct {
	Name string
	Role Role
	// Tenant is whose telemetry it sends; empty for who may not send.
	Tenant string
}

type callerKey struct{}

// With gives a context of a call by c.
func With(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// From gives who calls; without one the zero Caller, who may do nothing.
func From(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}
