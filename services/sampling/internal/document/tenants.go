package document

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/tenant"
)

const (
	// Template is the owner of the documents that every tenant starts with. It is not a valid tenant.
	Template = ""
	// MaxTenants limits the tenants that have written a document or acquired a lease. The default
	// tenant is always accepted.
	MaxTenants = 1000

	scopedVersion = 0x82
)

// Tenants holds one State per tenant. A tenant reads the Template until its first write, which
// copies it. Apply must not run concurrently with any other method.
type Tenants struct{ states map[string]*State }

// NewTenants returns Tenants with an empty template.
func NewTenants() *Tenants { return &Tenants{map[string]*State{Template: New()}} }

// Scope wraps the result of Encode in a command for Tenants.Apply.
func Scope(owner string, command []byte) []byte {
	return append(protowire.AppendString([]byte{scopedVersion}, owner), command...)
}

// For returns the state that a tenant reads. The caller must not modify it.
func (t *Tenants) For(owner string) *State {
	if s := t.states[owner]; s != nil {
		return s
	}
	return t.states[Template]
}

// Owners returns Template and the tenants that have their own state, sorted.
func (t *Tenants) Owners() []string { return slices.Sorted(maps.Keys(t.states)) }

// Apply executes a command built by Scope. owner identifies the state that the command's tenant
// reads afterwards: the tenant itself or Template.
func (t *Tenants) Apply(term uint64, command []byte) (owner string, response proto.Message, err error) {
	command, ok := bytes.CutPrefix(command, []byte{scopedVersion})
	owner, n := protowire.ConsumeString(command)
	if !ok || n < 0 {
		return Template, nil, errors.New("decode command: unsupported version or truncated tenant")
	}
	if s := t.states[owner]; s != nil {
		response, err = s.Apply(term, command[n:])
		return owner, response, err
	}

	template := t.states[Template]
	s := template.clone()
	response, err = s.Apply(term, command[n:])
	if s.revision == template.revision && s.token == template.token { // nothing was written
		return Template, response, err
	}
	if len(t.states) > MaxTenants && owner != tenant.Default {
		return Template, nil, fmt.Errorf("tenant %s: %w: limit is %d tenants", owner, ErrFull, MaxTenants)
	}

	t.states[owner] = s
	return owner, response, err
}

// Clone returns a copy that may be written out while t changes. It shares the document contents.
func (t *Tenants) Clone() *Tenants {
	states := make(map[string]*State, len(t.states))
	for owner, s := range t.states {
		states[owner] = s.clone()
	}
	return &Tenants{states}
}

// Save streams a snapshot.
func (t *Tenants) Save(w io.Writer) error {
	if _, err := fmt.Fprintln(w, len(t.states)); err != nil {
		return err
	}

	for _, owner := range t.Owners() {
		_, err := fmt.Fprintf(w, "%q\n", owner)
		if err := errors.Join(err, t.states[owner].Save(w)); err != nil {
			return err
		}
	}
	return nil
}

// RestoreTenants reads a snapshot from r without consuming any data that follows it.
func RestoreTenants(r *bufio.Reader) (*Tenants, error) {
	var count int
	if _, err := fmt.Fscanln(r, &count); err != nil {
		return nil, fmt.Errorf("restore number of tenants: %w", err)
	}

	t := NewTenants()
	for range count {
		var owner string
		if _, err := fmt.Fscanf(r, "%q\n", &owner); err != nil {
			return nil, fmt.Errorf("restore tenant name: %w", err)
		}

		s, err := Restore(r)
		if err != nil {
			return nil, fmt.Errorf("tenant %q: %w", owner, err)
		}

		t.states[owner] = s
	}
	return t, nil
}
