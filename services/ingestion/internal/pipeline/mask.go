package pipeline

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/ptrace"

	"github.com/triflow/triflow/pkg/ottlexpr"
)

const (
	// redacted replaces masked values.
	redacted = "***"
	// Salt length limits in bytes.
	minSalt = 16
	maxSalt = 1 << 10
	// maxPathBytes is the longest path of nested keys that is searched instead of hidden.
	maxPathBytes = 4 << 10
)

// mask redacts, removes or hashes attributes and log bodies, and redacts names and status messages.
// It covers an item, its events, links and exemplars, and its metric, scope and resource.
type mask struct {
	keys     keySet
	patterns []*regexp.Regexp
	union    *regexp.Regexp // of the patterns, for replacing in one pass
	action   string
	salt     []byte
}

func (c *compiler) mask(cfg *maskConfig, f *configErrors) operation {
	m := &mask{keys: newKeySet(cfg.Keys, f.at("keys")), action: cfg.Action}
	if !slices.Contains([]string{"", "redact", "drop", "hash"}, cfg.Action) {
		f.at("action").add("%q, want redact, drop or hash", cfg.Action)
	}
	if salt, ok := c.lookup(cfg.SaltEnv); ok {
		m.salt = []byte(salt)
	}

	validSalt := len(m.salt) >= minSalt && len(m.salt) <= maxSalt
	if cfg.Action == "hash" && !validSalt {
		f.at("salt_env").add("%d bytes in environment variable %q, want %d to %d", len(m.salt), cfg.SaltEnv, minSalt, maxSalt)
	}
	if len(cfg.Keys)+len(cfg.Patterns) == 0 {
		f.add("keys or patterns is required")
	}
	if f.at("patterns").checkLen(len(cfg.Patterns), maxEntries) {
		m.compile(cfg.Patterns, f.at("patterns"))
	}
	return m
}

// compile compiles each pattern and their union.
func (m *mask) compile(patterns []string, f *configErrors) {
	for i, text := range patterns {
		re, err := regexp.Compile(text)
		switch {
		case len(text) > maxPattern:
			f.at("[%d]", i).add("%d bytes, want at most %d", len(text), maxPattern)
		case err != nil:
			f.at("[%d]", i).add("%w", err)
		case re.MatchString("") || re.MatchString(redacted): // masking must be idempotent
			f.at("[%d]", i).add("matches %q or the empty string, which is not allowed", redacted)
		default:
			m.patterns = append(m.patterns, re)
		}
	}
	var err error
	m.union, err = regexp.Compile("(?:" + strings.Join(patterns, ")|(?:") + ")")
	if err != nil && len(m.patterns) == len(patterns) {
		f.add("%w", err)
	}
}

func (m *mask) apply(r *run, e *entry) outcome {
	if !r.meter.Charge(e.SizeBytes / ottlexpr.BytesPerStep) {
		return outcomeOverLimit
	}

	maskParent := func(attributes pcommon.Map) {
		r.once(attributes, func() outcome {
			m.attributes(attributes, "")
			return outcomeKept
		})
	}
	maskParent(e.Resource.Resource().Attributes())
	maskParent(e.Scope.Scope().Attributes())
	m.attributes(e.Data.Attributes(), "")

	switch data := e.Data.(type) {
	case ptrace.Span:
		data.SetName(m.text(data.Name()))
		data.Status().SetMessage(m.text(data.Status().Message()))

		for _, event := range data.Events().All() {
			event.SetName(m.text(event.Name()))
			m.attributes(event.Attributes(), "")
		}

		for _, link := range data.Links().All() {
			m.attributes(link.Attributes(), "")
		}
	case plog.LogRecord:
		data.SetEventName(m.text(data.EventName()))
		if body := data.Body(); body.Type() == pcommon.ValueTypeStr {
			body.SetStr(m.text(body.Str()))
		} else if m.search(body, "") {
			pcommon.NewValueEmpty().CopyTo(body)
		}
	default:
		maskParent(e.Metric.Metadata())
	}
	if point, ok := e.Data.(dataPoint); ok {
		for _, exemplar := range point.Exemplars().All() {
			m.attributes(exemplar.FilteredAttributes(), "")
		}
	}
	return outcomeKept
}

// attributes masks a map at a dotted path, which is empty at the top level. A nested key matches by
// itself and by its path.
func (m *mask) attributes(attributes pcommon.Map, path string) {
	attributes.RemoveIf(func(key string, v pcommon.Value) bool {
		if m.keys.contains(key) {
			return m.hide(v)
		}
		if path != "" && m.keys.contains(path+key) {
			return m.hide(v)
		}
		if v.Type() != pcommon.ValueTypeMap && v.Type() != pcommon.ValueTypeSlice {
			return m.search(v, "")
		}
		// Matching every key with a long path would take quadratic time.
		if len(path)+len(key) > maxPathBytes {
			return m.hide(v)
		}
		return m.search(v, path+key+".")
	})
}

// search hides the parts of v that match, and reports whether the caller must remove v.
func (m *mask) search(v pcommon.Value, path string) (remove bool) {
	switch v.Type() {
	case pcommon.ValueTypeMap:
		m.attributes(v.Map(), path)
	case pcommon.ValueTypeSlice:
		v.Slice().RemoveIf(func(element pcommon.Value) bool { return m.search(element, path) })
	case pcommon.ValueTypeStr, pcommon.ValueTypeBytes, pcommon.ValueTypeInt:
		return m.matches(scalarText(v)) && m.hide(v)
	case pcommon.ValueTypeDouble: // ParseJSON returns integers as doubles
		x := v.Double()
		return x == math.Trunc(x) && m.matches(strconv.FormatFloat(x, 'f', -1, 64)) && m.hide(v)
	}
	return false
}

// hide applies the action to v, and reports whether the caller must remove v.
func (m *mask) hide(v pcommon.Value) (remove bool) {
	if m.action == "hash" {
		m.hash(v)
	} else {
		v.SetStr(redacted)
	}
	return m.action == "drop"
}

// hash replaces each scalar in v with its HMAC-SHA-256 in hexadecimal.
func (m *mask) hash(v pcommon.Value) {
	switch v.Type() {
	case pcommon.ValueTypeEmpty:
	case pcommon.ValueTypeMap:
		for _, element := range v.Map().All() {
			m.hash(element)
		}
	case pcommon.ValueTypeSlice:
		for _, element := range v.Slice().All() {
			m.hash(element)
		}
	default:
		mac := hmac.New(sha256.New, m.salt)
		mac.Write([]byte(scalarText(v)))
		v.SetStr(hex.EncodeToString(mac.Sum(nil)))
	}
}

func scalarText(v pcommon.Value) string {
	switch v.Type() {
	case pcommon.ValueTypeBytes:
		return string(v.Bytes().AsRaw())
	case pcommon.ValueTypeDouble:
		return strconv.FormatFloat(v.Double(), 'g', -1, 64)
	}
	return v.AsString()
}

func (m *mask) matches(text string) bool {
	for _, re := range m.patterns {
		if re.MatchString(text) {
			return true
		}
	}
	return false
}

// text redacts only the matches in free text. If the result still matches, it redacts everything.
func (m *mask) text(text string) string {
	if !m.matches(text) {
		return text
	}

	text = m.union.ReplaceAllLiteralString(text, redacted)
	if m.matches(text) {
		return redacted
	}
	return text
}
