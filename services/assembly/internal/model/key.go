package model

import (
	"crypto/sha256"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// TraceKey identifies a trace. The same ID in two tenants denotes two unrelated traces.
type TraceKey struct {
	Tenant string
	ID     id.Trace
}

// Digest returns a fixed-size form of the key for indexes that all tenants share. The hash is
// cryptographic so that a tenant cannot choose an ID that collides with a trace of another.
func (k TraceKey) Digest() id.Trace {
	var buf [96]byte
	sum := sha256.Sum256(append(append(buf[:0], k.ID[:]...), k.Tenant...))
	return id.Trace(sum[:])
}

// Match is a trace with its position in search results.
type Match struct {
	Trace    id.Trace
	Position blockstore.Position
}

// Match positions the trace at its start time, in Unix nanoseconds. The digest breaks ties.
func (k TraceKey) Match(start int64) Match {
	return Match{Trace: k.ID, Position: blockstore.Position{Start: start, ID: k.Digest()}}
}
