package fleet

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/open-telemetry/opamp-go/protobufs"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/truncate"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	offerRetryInterval = 30 * time.Second
	pollTimeout        = 90 * time.Second // three missed polls
	maxAttributes      = 64
	maxTextBytes       = 1 << 10 // longer strings from agents are truncated
)

// agent holds the last reported state of an agent.
type agent struct {
	credential   Credential
	sequence     uint64
	capabilities uint64
	attributes   map[string]string
	status       *protobufs.RemoteConfigStatus
	healthy      bool
	healthError  string
	effective    string
	persistent   bool // has an open WebSocket
	disconnected bool // sent a disconnect message or closed its connection
	lastSeen     time.Time

	offered   []byte // hash of the last configuration sent
	offeredAt time.Time
}

// update merges a message into the state. Omitted fields are unchanged.
func (a *agent) update(m *protobufs.AgentToServer, now time.Time) {
	a.sequence, a.lastSeen, a.disconnected = m.GetSequenceNum(), now, false
	if m.GetCapabilities() != 0 {
		a.capabilities = m.GetCapabilities()
	}
	if d := m.GetAgentDescription(); d != nil {
		a.attributes = map[string]string{}
		for _, kv := range slices.Concat(d.GetIdentifyingAttributes(), d.GetNonIdentifyingAttributes()) {
			if len(a.attributes) < maxAttributes {
				a.attributes[truncate.Valid(kv.GetKey(), maxTextBytes)] = truncate.Valid(formatValue(kv.GetValue()), maxTextBytes)
			}
		}
	}
	if s := m.GetRemoteConfigStatus(); s != nil {
		a.status = &protobufs.RemoteConfigStatus{
			LastRemoteConfigHash: s.GetLastRemoteConfigHash(), Status: s.GetStatus(), ErrorMessage: truncate.Valid(s.GetErrorMessage(), maxTextBytes),
		}
		if len(s.GetLastRemoteConfigHash()) > sha256.Size {
			a.status.LastRemoteConfigHash = nil // too long to be one of our hashes
		}
	}
	if h := m.GetHealth(); h != nil {
		a.healthy, a.healthError = h.GetHealthy(), truncate.Valid(h.GetLastError(), maxTextBytes)
	}
	if e := m.GetEffectiveConfig(); e != nil {
		a.effective = effectiveHash(e.GetConfigMap().GetConfigMap())
	}
}

// needsConfig reports whether the configuration with this hash should be sent.
func (a *agent) needsConfig(hash []byte, now time.Time) bool {
	switch {
	case hash == nil, !a.hasCapability(protobufs.AgentCapabilities_AgentCapabilities_AcceptsRemoteConfig),
		bytes.Equal(hash, a.status.GetLastRemoteConfigHash()):
		return false
	case !bytes.Equal(hash, a.offered):
		return true
	}
	return a.hasCapability(protobufs.AgentCapabilities_AgentCapabilities_ReportsRemoteConfig) && now.Sub(a.offeredAt) >= offerRetryInterval
}

func (a *agent) hasCapability(c protobufs.AgentCapabilities) bool {
	return a.capabilities&uint64(c) != 0
}

func (a *agent) connected(now time.Time) bool {
	if a.persistent {
		return true
	}
	return !a.disconnected && now.Sub(a.lastSeen) < pollTimeout
}

func (a *agent) toProto(id ID, sources []source, now time.Time) *samplingv1.Agent {
	m := &samplingv1.Agent{
		InstanceId: id.String(), Attributes: maps.Clone(a.attributes), Connected: a.connected(now), LastSeenTime: timestamppb.New(a.lastSeen),
		EffectiveConfigHash: a.effective, Healthy: a.healthy, HealthError: a.healthError,
	}
	for _, s := range sources {
		m.Documents = append(m.Documents, Prefix+s.name)
	}

	hash := configHash(sources)
	if hash == nil || !a.hasCapability(protobufs.AgentCapabilities_AgentCapabilities_AcceptsRemoteConfig) {
		return m
	}

	m.ConfigState = samplingv1.ConfigState_CONFIG_STATE_OFFERED
	if !bytes.Equal(hash, a.status.GetLastRemoteConfigHash()) {
		return m
	}

	switch a.status.GetStatus() {
	case protobufs.RemoteConfigStatuses_RemoteConfigStatuses_APPLYING:
		m.ConfigState = samplingv1.ConfigState_CONFIG_STATE_APPLYING
	case protobufs.RemoteConfigStatuses_RemoteConfigStatuses_APPLIED:
		m.ConfigState = samplingv1.ConfigState_CONFIG_STATE_APPLIED
	case protobufs.RemoteConfigStatuses_RemoteConfigStatuses_FAILED:
		m.ConfigState, m.ConfigError = samplingv1.ConfigState_CONFIG_STATE_FAILED, a.status.GetErrorMessage()
	}
	return m
}

// configHash hashes names and contents, so a rollback restores the earlier hash. It returns nil if
// there are no sources.
func configHash(sources []source) []byte {
	if len(sources) == 0 {
		return nil
	}

	h := sha256.New()
	for _, s := range sources {
		h.Write([]byte(s.name + "\n")) // names cannot contain newlines
		h.Write(s.sum[:])
	}
	return h.Sum(nil)
}

func effectiveHash(files map[string]*protobufs.AgentConfigObject) string {
	h := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if len(files) > 1 {
			h.Write([]byte(strconv.Quote(name) + strconv.Itoa(len(files[name].GetBody()))))
		}
		h.Write(files[name].GetBody())
	}
	return hex.EncodeToString(h.Sum(nil))
}

func formatValue(value *protobufs.AnyValue) string {
	switch v := value.GetValue().(type) {
	case *protobufs.AnyValue_StringValue:
		return v.StringValue
	case *protobufs.AnyValue_BoolValue:
		return strconv.FormatBool(v.BoolValue)
	case *protobufs.AnyValue_IntValue:
		return strconv.FormatInt(v.IntValue, 10)
	case *protobufs.AnyValue_DoubleValue:
		return strconv.FormatFloat(v.DoubleValue, 'g', -1, 64)
	case nil:
		return ""
	}

	encoded, err := protojson.Marshal(value)
	if err != nil {
		return ""
	}
	var out bytes.Buffer
	if err := json.Compact(&out, encoded); err != nil {
		return ""
	}
	return out.String()
}
