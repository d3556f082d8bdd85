package fleet

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/open-telemetry/opamp-go/protobufs"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxAgents  = 10_000
	retryAfter = 30 * time.Second
	serverCaps = protobufs.ServerCapabilities_ServerCapabilities_AcceptsStatus |
		protobufs.ServerCapabilities_ServerCapabilities_OffersRemoteConfig |
		protobufs.ServerCapabilities_ServerCapabilities_AcceptsEffectiveConfig
)

// ID is an agent's self-assigned instance UID.
type ID [16]byte

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Fleet tracks the agents of one voter. It is not safe for concurrent use.
type Fleet struct {
	sources []source
	agents  map[ID]*agent
}

// New returns an empty Fleet.
func New() *Fleet { return &Fleet{agents: map[ID]*agent{}} }

// SetDocuments replaces the available configurations. Documents with an invalid selector are
// ignored.
func (f *Fleet) SetDocuments(documents []*samplingv1.Document) {
	f.sources = nil
	for _, d := range documents {
		if s, err := newSource(d); err == nil {
			f.sources = append(f.sources, s)
		}
	}
	slices.SortFunc(f.sources, func(a, b source) int { return strings.Compare(a.name, b.name) })
}

// Receive processes a message and returns the agent's ID, which is zero if the message is rejected,
// and the response. A persistent connection counts as open until Disconnect.
func (f *Fleet) Receive(m *protobufs.AgentToServer, credential Credential, persistent bool, now time.Time) (ID, *protobufs.ServerToAgent) {
	response := &protobufs.ServerToAgent{InstanceUid: m.GetInstanceUid(), Capabilities: uint64(serverCaps)}
	if len(m.GetInstanceUid()) != len(ID{}) {
		response.ErrorResponse = &protobufs.ServerErrorResponse{
			Type:         protobufs.ServerErrorResponseType_ServerErrorResponseType_BadRequest,
			ErrorMessage: fmt.Sprintf("instance_uid must be %d bytes, got %d", len(ID{}), len(m.GetInstanceUid())),
		}
		return ID{}, response
	}

	id := ID(m.GetInstanceUid())
	a, known := f.agents[id]
	if known && !a.credential.Equal(credential) {
		if a.credential.Name != credential.Name && a.connected(now) {
			response.ErrorResponse = unavailable("instance_uid is in use by an agent with another credential")
			return ID{}, response
		}
		delete(f.agents, id)

		known = false
	}
	if !known {
		if !f.reserve(now) {
			response.ErrorResponse = unavailable(fmt.Sprintf("limit of %d agents reached", maxAgents))
			return ID{}, response
		}

		a = &agent{credential: credential}
		f.agents[id] = a
	}

	inSequence := m.GetSequenceNum() == a.sequence+1
	a.update(m, now)

	missedMessage := known && !inSequence
	lacksDescription := !known && m.GetAgentDescription() == nil
	if missedMessage || lacksDescription {
		response.Flags = uint64(protobufs.ServerToAgentFlags_ServerToAgentFlags_ReportFullState)
	}

	a.persistent = persistent
	if m.GetAgentDisconnect() != nil {
		f.Disconnect(id)
		return id, response
	}

	response.RemoteConfig = f.offer(a, now)
	return id, response
}

// unavailable returns an error after which an agent retries.
func unavailable(message string) *protobufs.ServerErrorResponse {
	return &protobufs.ServerErrorResponse{
		Type:         protobufs.ServerErrorResponseType_ServerErrorResponseType_Unavailable,
		ErrorMessage: message,
		Details:      &protobufs.ServerErrorResponse_RetryInfo{RetryInfo: &protobufs.RetryInfo{RetryAfterNanoseconds: uint64(retryAfter)}},
	}
}

// Offer returns a configuration message to push to an agent, or nil if none is due.
func (f *Fleet) Offer(id ID, now time.Time) *protobufs.ServerToAgent {
	a, known := f.agents[id]
	if !known {
		return nil
	}

	config := f.offer(a, now)
	if config == nil {
		return nil
	}
	return &protobufs.ServerToAgent{InstanceUid: id[:], Capabilities: uint64(serverCaps), RemoteConfig: config}
}

// Disconnect marks an agent as disconnected.
func (f *Fleet) Disconnect(id ID) {
	if a, known := f.agents[id]; known {
		a.persistent, a.disconnected = false, true
	}
}

// List returns up to n agents whose hexadecimal IDs sort after the given ID, in order.
func (f *Fleet) List(after string, n int, now time.Time) []*samplingv1.Agent {
	ids := slices.SortedFunc(maps.Keys(f.agents), func(a, b ID) int { return slices.Compare(a[:], b[:]) })
	from, found := slices.BinarySearchFunc(ids, after, func(id ID, after string) int { return strings.Compare(id.String(), after) })
	if found {
		from++
	}

	var out []*samplingv1.Agent
	for _, id := range ids[from:min(len(ids), from+n)] {
		a := f.agents[id]
		allowed, denied := f.sourcesFor(a)
		m := a.toProto(id, allowed, now)
		m.Credential = a.credential.Name
		m.DeniedDocuments = denied
		out = append(out, m)
	}
	return out
}

func (f *Fleet) offer(a *agent, now time.Time) *protobufs.AgentRemoteConfig {
	sources, _ := f.sourcesFor(a)
	hash := configHash(sources)
	if !a.needsConfig(hash, now) {
		return nil
	}

	a.offered, a.offeredAt = hash, now
	files := map[string]*protobufs.AgentConfigObject{}

	for _, s := range sources {
		files[s.name] = s.file
	}
	return &protobufs.AgentRemoteConfig{Config: &protobufs.AgentConfigMap{ConfigMap: files}, ConfigHash: hash}
}

// sourcesFor returns the documents that select an agent and that its credential allows, and the
// names of those that it does not allow.
func (f *Fleet) sourcesFor(a *agent) (allowed []source, denied []string) {
	if a.attributes == nil {
		return nil, nil // no description received yet
	}

	for _, s := range f.sources {
		switch {
		case !s.matches(a.attributes):
		case a.credential.allows(s):
			allowed = append(allowed, s)
		default:
			denied = append(denied, Prefix+s.name)
		}
	}
	return allowed, denied
}

// reserve reports whether another agent fits, evicting the least recently seen disconnected one if
// necessary.
func (f *Fleet) reserve(now time.Time) bool {
	if len(f.agents) < maxAgents {
		return true
	}
	var oldest *agent
	var oldestID ID
	for id, a := range f.agents {
		if !a.connected(now) && (oldest == nil || a.lastSeen.Before(oldest.lastSeen)) {
			oldest, oldestID = a, id
		}
	}
	if oldest != nil {
		delete(f.agents, oldestID)
	}
	return len(f.agents) < maxAgents
}
