package sequence

import (
	"encoding/hex"

	"github.com/triflow/triflow/pkg/otlp"
)

// Scope is the unit by which records are grouped into sequences.
type Scope string

// The supported scopes.
const (
	Trace   Scope = "trace"
	Session Scope = "session"
)

const (
	sessionKey = "session.id"
	// maxSessionBytes limits a session ID. Longer ones are ignored.
	maxSessionBytes = 256
)

// key returns the ID of the record's sequence, which is empty if it has none. It aliases v or r.
func (s Scope) key(v *otlp.Logs, r *otlp.LogRecord) []byte {
	if s == Trace {
		if r.Trace.IsZero() {
			return nil
		}
		return r.Trace[:]
	}

	value, ok := v.RecordAttr(r, sessionKey)
	if !ok {
		if value, ok = v.ResourceAttr(r.Resource, sessionKey); !ok {
			return nil
		}
	}

	text, ok := value.StringBytes()
	if !ok {
		text = value.AppendText(nil)
	}
	if len(text) > maxSessionBytes {
		return nil
	}
	return text
}

// examples converts keys to the ID fields of the API.
func (s Scope) examples(keys []string) (traceIDs, sessionIDs []string) {
	for _, key := range keys {
		if s == Trace {
			traceIDs = append(traceIDs, hex.EncodeToString([]byte(key)))
		} else {
			sessionIDs = append(sessionIDs, key)
		}
	}
	return traceIDs, sessionIDs
}
