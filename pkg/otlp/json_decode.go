package otlp

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
	"github.com/triflow/triflow/pkg/otlp/jsonreader"
)

// ErrTooLarge reports that a transcoded request exceeds its limit. A smaller request may succeed.
var ErrTooLarge = errors.New("request too large")

// MaxItemErrors is the maximum number of invalid items in a transcoded request.
const MaxItemErrors = 1 << 16

// maxJSONDepth limits JSON nesting. It allows four levels for each of MaxDepth nested maps, plus
// the enclosing messages.
const maxJSONDepth = 4*MaxDepth + 64

// itemErrorBytes is the approximate size of an ItemError, excluding its strings.
const itemErrorBytes = 64

// Transcode converts an OTLP/JSON export request to protobuf and appends it to dst. It accepts
// lowerCamelCase and snake_case keys, quoted and unquoted integers, hex IDs in either case, and
// enum numbers and names. Unknown keys are ignored.
//
// Items with invalid values are listed in itemErrs, which the caller passes to Request.Scan. An
// error rejects the entire request. It wraps ErrTooLarge if the output and itemErrs together exceed
// limit bytes.
func Transcode(dst []byte, s Signal, body []byte, limit int) (request []byte, itemErrs []ItemError, err error) {
	t := transcoder{out: dst, start: len(dst), limit: limit}
	return t.request(s, body)
}

// TranscodeFile is like Transcode, but also accepts IDs in padded base64. OTLP forbids them, but the
// JSON encoders of protobuf libraries write them.
func TranscodeFile(s Signal, body []byte, limit int) (request []byte, itemErrs []ItemError, err error) {
	// Protobuf is smaller than JSON, so the output does not have to grow.
	t := transcoder{out: make([]byte, 0, min(len(body), limit)), limit: limit, acceptsBase64IDs: true}
	return t.request(s, body)
}

func (t *transcoder) request(s Signal, body []byte) (request []byte, itemErrs []ItemError, err error) {
	err = jsonreader.Read(body, maxJSONDepth, func(r *jsonreader.Reader) {
		t.Reader = r
		t.message(s.root(), 0)
		if top := schema.Messages[s.root()].Field(1).Name; t.hasKeys && !t.hasKnownKey {
			t.FailAt(t.Pos(), "not a %s export request: no known fields, want %q", s, JSONPath(top))
		}
	})
	if jsonErr, ok := errors.AsType[*jsonreader.Error](err); ok {
		jsonErr.Path = JSONPath(t.pathText())
	}
	if err != nil {
		return nil, nil, err
	}
	return t.out, t.itemErrs, nil
}

// JSONPath converts the field names in path from snake_case to lowerCamelCase.
func JSONPath(path string) string {
	out := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		precedesLetter := i+1 < len(path) && path[i+1] >= 'a' && path[i+1] <= 'z'
		if path[i] == '_' && precedesLetter {
			i++
			out = append(out, path[i]-'a'+'A')
			continue
		}

		out = append(out, path[i])
	}

	return string(out)
}

type transcoder struct {
	*jsonreader.Reader
	acceptsBase64IDs bool
	out              []byte
	start            int // offset of the request in out
	limit            int // maximum bytes of output and item errors
	path             []pathElement
	valueDepth       int // length of path at the outermost AnyValue
	itemErrs         []ItemError
	errBytes         int // size of itemErrs

	items                int  // index of the current item
	inItem, invalid      bool // invalid: the current item already has an error
	hasKnownKey, hasKeys bool // describe the top-level object
}

type pathElement struct {
	field *schema.Field
	index int
}

// message transcodes an object. depth is the number of enclosing AnyValues.
func (t *transcoder) message(id schema.MessageID, depth int) {
	if id == schema.AnyValue {
		if depth++; depth == 1 {
			t.valueDepth = len(t.path)
		}
		if depth > MaxDepth {
			path := t.path
			t.path = t.path[:t.valueDepth] // report the outermost value
			t.reject(ViolationDepth, fmt.Sprintf("values nested deeper than %d", MaxDepth))
			t.path = path
			t.Skip()
			return
		}
	}
	if t.Peek() != '{' {
		t.wrongType("an object")
		return
	}

	m := &schema.Messages[id]
	if m.Role == schema.RoleItem {
		t.inItem, t.invalid = true, false
		defer func() { t.items, t.inItem = t.items+1, false }()
	}

	outermost := t.Depth() == 0
	t.Object(func(key []byte) {
		num := m.Lookup(key)
		if outermost {
			t.hasKnownKey, t.hasKeys = t.hasKnownKey || num > 0, true
		}
		if num == 0 {
			t.Skip()
			return
		}

		f := &m.Fields[num]
		t.path = append(t.path, pathElement{field: f})
		switch {
		case t.isNull():
			t.Skip()
		case !f.Repeated:
			t.field(f, protowire.Number(num), depth)
		case t.Peek() != '[':
			t.wrongType("an array")
		default:
			t.Array(func(i int) {
				t.path[len(t.path)-1].index = i
				t.field(f, protowire.Number(num), depth)
			})
		}

		t.path = t.path[:len(t.path)-1]
	})
}

func (t *transcoder) isNull() bool { return t.Peek() == 'n' }

// field reads one value of a field.
func (t *transcoder) field(f *schema.Field, num protowire.Number, depth int) {
	switch f.Kind {
	case schema.KindMessage:
		t.out = wire.AppendPrefix(t.out, num, 0) // most lengths fit one byte
		start := len(t.out)
		t.message(f.Message, depth)
		t.out = wire.FixLength(t.out, start, 1)
	case schema.KindString:
		if s, ok := t.quoted("a string"); ok {
			t.bytes(num, s)
		}
	case schema.KindBytes:
		if s, ok := t.quoted("a base64 string"); ok {
			if b, ok := fromBase64(s); ok {
				t.bytes(num, b)
			} else {
				t.reject(ViolationValue, fmt.Sprintf("%s, want base64", jsonreader.Quote(s)))
			}
		}
	case schema.KindID:
		t.id(f, num)
	case schema.KindDouble:
		if v, ok := t.double(); ok {
			t.out = protowire.AppendFixed64(protowire.AppendTag(t.out, num, protowire.Fixed64Type), math.Float64bits(v))
		}
	default:
		if v, ok := t.integer(f); ok {
			t.appendNumber(f.Kind, num, v)
		}
	}
	t.reserve(0)
}

func (t *transcoder) bytes(num protowire.Number, b []byte) {
	t.reserve(len(b))
	t.out = wire.AppendBytes(t.out, num, b)
}

// wrongType skips and rejects a value of the wrong type.
func (t *transcoder) wrongType(want string) {
	got, start := t.Describe(), t.Pos()
	t.Skip()
	if !t.inItem {
		t.FailAt(start, "%s, want %s", got, want)
	}
	t.reject(ViolationValue, got+", want "+want)
}

// reject records the first error of the current item. Outside an item it fails the request.
func (t *transcoder) reject(f Violation, text string) {
	if !t.inItem {
		t.FailAt(t.Pos(), "%s", text)
	}
	if t.invalid {
		return
	}

	m := ItemError{Item: t.items, Path: t.pathText(), Text: text, Violation: f}
	t.errBytes += itemErrorBytes + len(m.Path) + len(m.Text)
	t.reserve(0)
	if len(t.itemErrs) == MaxItemErrors {
		t.Stop(fmt.Errorf("%w: more than %d items are invalid", ErrTooLarge, MaxItemErrors))
	}

	t.itemErrs, t.invalid = append(t.itemErrs, m), true
}

// reserve fails the request if n more bytes would exceed the limit.
func (t *transcoder) reserve(n int) {
	if len(t.out)-t.start+t.errBytes+n > t.limit {
		t.Stop(fmt.Errorf("%w: more than %d bytes as protobuf, at byte %d of the JSON", ErrTooLarge, t.limit, t.Pos()))
	}
}

func (t *transcoder) pathText() string {
	var b strings.Builder
	for i, s := range t.path {
		if i > 0 {
			b.WriteByte('.')
		}
		b.WriteString(s.field.Name)
		if s.field.Repeated {
			fmt.Fprintf(&b, "[%d]", s.index)
		}
	}
	return b.String()
}

func (t *transcoder) appendNumber(k schema.Kind, num protowire.Number, v uint64) {
	t.out = protowire.AppendTag(t.out, num, protowire.Type(k.WireType()))
	switch k.WireType() {
	case wire.Fixed64:
		t.out = protowire.AppendFixed64(t.out, v)
	case wire.Fixed32:
		t.out = protowire.AppendFixed32(t.out, uint32(v))
	default:
		if k == schema.KindSint32 {
			v = protowire.EncodeZigZag(int64(v))
		}

		t.out = protowire.AppendVarint(t.out, v)
	}
}

// id reads a hex ID. An invalid link or exemplar ID is omitted without rejecting the item.
func (t *transcoder) id(f *schema.Field, num protowire.Number) {
	s, ok := t.quoted("a hex string")
	if !ok {
		return
	}

	b := make([]byte, hex.DecodedLen(len(s)))
	_, err := hex.Decode(b, s)

	// Both sizes of ID are padded in base64, which tells the encodings apart.
	if t.acceptsBase64IDs && bytes.HasSuffix(s, []byte("=")) {
		if decoded, ok := fromBase64(s); ok && len(decoded) > 0 {
			b, err = decoded, nil
		}
	}

	validSize := f.Size == 0 || len(b) == int(f.Size) || len(b) == 0

	switch {
	case err == nil && validSize:
		t.bytes(num, b)
	case f.Size != 0:
		t.reject(idViolation(f), fmt.Sprintf("%s, want %d hex digits", jsonreader.Quote(s), 2*f.Size))
	}
}

// quoted reads a string and rejects any other type.
func (t *transcoder) quoted(want string) ([]byte, bool) {
	if t.Peek() != '"' {
		t.wrongType(want)
		return nil, false
	}
	return t.Text(), true
}

func (t *transcoder) double() (float64, bool) {
	var text string
	kind := t.Peek()
	switch kind {
	case '"':
		text = string(t.Text())
		switch text {
		case "NaN":
			return math.NaN(), true
		case "Infinity":
			return math.Inf(1), true
		case "-Infinity":
			return math.Inf(-1), true
		}
	case '0':
		text = string(t.Text())
	default:
		t.wrongType("a number")
		return 0, false
	}

	v, err := strconv.ParseFloat(text, 64)
	isInvalidString := kind == '"' && !jsonreader.IsNumber([]byte(text)) // the decoder validates literals
	if err != nil || isInvalidString {
		t.reject(ViolationValue, fmt.Sprintf("%s, want a double", jsonreader.Quote([]byte(text))))
		return 0, false
	}

	return v, true
}

// integer reads a bool, an enum or an integer, as the bits of a varint or fixed field.
func (t *transcoder) integer(f *schema.Field) (uint64, bool) {
	var text string
	switch c := t.Peek(); {
	case f.Kind == schema.KindBool:
		if c != 't' && c != 'f' {
			t.wrongType("true or false")
			return 0, false
		}
		if string(t.Text()) == "true" {
			return 1, true
		}
		return 0, true
	case c == '"':
		text = string(t.Text())
		if f.Kind == schema.KindEnum {
			return t.enumName(f, text)
		}
	case c == '0':
		text = string(t.Text())
	default:
		t.wrongType("an integer")
		return 0, false
	}

	low, high := f.Kind.Limits()
	if v, ok := jsonreader.Integer(text, low, high); ok {
		return v, true
	}
	t.reject(ViolationValue, fmt.Sprintf("%s, want an integer from %d to %d", jsonreader.Quote([]byte(text)), low, high))
	return 0, false
}

func (t *transcoder) enumName(f *schema.Field, name string) (uint64, bool) {
	for v, known := range f.Enum {
		if known == name {
			return uint64(v), true
		}
	}
	t.reject(ViolationValue, fmt.Sprintf("%s, want a known enum name or a number", jsonreader.Quote([]byte(name))))
	return 0, false
}

// fromBase64 accepts the standard and URL alphabets, with or without padding, like protojson.
func fromBase64(s []byte) ([]byte, bool) {
	text := strings.TrimRight(string(s), "=")
	text = strings.NewReplacer("-", "+", "_", "/").Replace(text)
	b, err := base64.RawStdEncoding.DecodeString(text)
	return b, err == nil
}
