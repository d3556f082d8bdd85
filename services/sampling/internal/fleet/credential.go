package fleet

import (
	"path"
	"slices"
)

// Credential is the authenticated identity of an agent. Unlike its attributes and instance UID, the
// agent cannot choose it.
type Credential struct {
	Name string
	// Documents lists the documents that the agent may receive, as patterns for path.Match.
	Documents []string
}

// Unrestricted returns the credential of all agents while authentication is disabled.
func Unrestricted() Credential { return Credential{Documents: []string{Prefix + "*"}} }

// Equal reports whether c and other have the same name and documents.
func (c Credential) Equal(other Credential) bool {
	return c.Name == other.Name && slices.Equal(c.Documents, other.Documents)
}

func (c Credential) allows(s source) bool {
	for _, pattern := range c.Documents {
		matched, _ := path.Match(pattern, Prefix+s.name) // an invalid pattern matches nothing
		if matched {
			return true
		}
	}
	return false
}
