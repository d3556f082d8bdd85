package meter

import anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"

// SavedStream is a stream without its points and resource, in a form that encoding/gob accepts.
type SavedStream struct {
	Identity
	ID, PeerID uint64
	Attributes string
}

// Save returns the argument of Meter.Restore.
func (s *Stream) Save() SavedStream { return SavedStream{s.Identity, s.ID, s.PeerID, s.attributes} }

// Restore adds a stream without points, which must be new. It returns nil if that exceeds the limit.
func (m *Meter) Restore(tenant string, resource *Resource, from SavedStream) *Stream {
	s := &Stream{
		Identity: from.Identity, ID: from.ID, PeerID: from.PeerID, Resource: resource,
		Series: from.series(), attributes: from.Attributes, capacity: m.limits.Points,
	}
	if !m.admit(tenant, s) {
		return nil
	}
	return s
}

// SavedResource is a Resource in a form that encoding/gob accepts.
type SavedResource struct {
	ID                 uint64
	Attributes, Labels map[string]string
	Entities           *anomalyv1.Entities
	FirstScope         string
}

// Save returns a SavedResource that shares the contents of r.
func (r *Resource) Save() *SavedResource {
	return &SavedResource{r.ID, r.Attributes, r.labels, r.Entities, r.firstScope}
}

// Restore is the inverse of Resource.Save.
func (r *SavedResource) Restore() *Resource {
	return &Resource{r.ID, r.Attributes, r.Entities, r.FirstScope, r.Labels}
}
