package summary

import (
	"bytes"
	"cmp"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/trace/statement"
)

const (
	// maxScannedBytes is the part of a text that is read.
	maxScannedBytes = 4096
	// maxTemplates is the number of templates of one length that a scope may have in a minute.
	maxTemplates = 8
	// maxRepeatedTemplates replaces maxTemplates for a template that occurs again soon after its rejection.
	maxRepeatedTemplates = 32
	// originalInterval is the time in which a template keeps one original text.
	originalInterval = 15 * time.Second
	// lengthClasses is the number of word counts that have separate limits.
	lengthClasses = 16
	// maxEntries is the number of templates at which Messages forgets all of them.
	maxEntries = 1 << 14
	// rememberedRejections is the number of rejected templates whose hashes are kept.
	rememberedRejections = 1 << 11
)

// Messages converts texts to messages, and limits their number. The limits apply per minute and per word
// count, and favor templates that repeat, so that a flood of unique texts does not hide another error.
//
// It holds about 8 MiB, or 40 MiB if all texts are long. The zero value is ready to use. It is not safe for concurrent use.
type Messages struct {
	entries  map[templateKey]*templateEntry
	admitted map[templateKey]int // by word count in place of the hash
	rejected []uint64
	template []byte
}

type templateKey struct{ scope, minute, hash uint64 }

type templateEntry struct {
	template string
	// originals has the first text of each part of the minute.
	originals [time.Minute / originalInterval]struct {
		text string
		hash uint64
	}
}

// Get returns the message for a text. scope identifies the step that has the text, and includes its tenant.
// unixNano is the event time.
func (m *Messages) Get(scope, unixNano uint64, text []byte) Message {
	if len(text) == 0 {
		return Message{}
	}

	if len(text) > maxScannedBytes {
		// A part of a credential would not be recognized.
		text = text[:bytes.LastIndexAny(text[:maxScannedBytes], " \n,;")+1]
	}

	m.template = AppendTemplate(m.template[:0], text)
	key := templateKey{scope: scope, minute: unixNano / uint64(time.Minute), hash: xxhash.Sum64(m.template)}

	e := m.entries[key]
	if e == nil {
		if !m.admit(key) {
			return Message{Template: Overflow}
		}

		e = &templateEntry{}
		m.entries[key] = e
	}

	hash := xxhash.Sum64(text)

	original := &e.originals[unixNano%uint64(time.Minute)/uint64(originalInterval)]
	if original.hash == 0 {
		first := newMessage(string(text))
		e.template = cmp.Or(e.template, first.Template)
		original.text = first.Text
		original.hash = hash
	}

	if hash != original.hash {
		return Message{Template: e.template}
	}

	return Message{Template: e.template, Text: original.text}
}

// admit reports whether the limits allow m.template, which is new in its minute.
func (m *Messages) admit(key templateKey) bool {
	if m.entries == nil || len(m.entries) >= maxEntries {
		m.entries = map[templateKey]*templateEntry{}
		m.admitted = map[templateKey]int{}
		m.rejected = make([]uint64, rememberedRejections)
	}

	limit := maxTemplates

	rejected := &m.rejected[key.hash%rememberedRejections]
	if *rejected == key.hash {
		limit = maxRepeatedTemplates
	}

	class := key
	class.hash = uint64(bytes.Count(m.template, []byte(" ")) % lengthClasses)
	if m.admitted[class] >= limit {
		*rejected = key.hash
		return false
	}

	m.admitted[class]++

	return true
}

func newMessage(text string) Message {
	text = redact.Telemetry(statement.MaskIn(text))

	return Message{
		Template: Shorten(string(AppendTemplate(nil, []byte(text))), maxTextBytes),
		Text:     Shorten(text, maxTextBytes),
	}
}
