package otlp

import (
	"fmt"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// MalformedError reports input that is not a protobuf message of the expected type. The entire
// request is rejected, because field boundaries after the error are unknown.
type MalformedError struct {
	// Path identifies the field, such as "resource_spans[0].scope_spans[2]". It is empty at the top
	// level.
	Path string
	// Offset is the byte offset of the field.
	Offset int
	reason wire.Status
}

func (m *MalformedError) Error() string {
	if m.Path == "" {
		return fmt.Sprintf("%s at byte %d", m.reason, m.Offset)
	}
	return fmt.Sprintf("%s: %s at byte %d", m.Path, m.reason, m.Offset)
}

func malformed(b []byte, root schema.MessageID, at int, r wire.Status) error {
	return &MalformedError{Path: pathTo(wire.Cursor{Buf: b, End: len(b)}, root, 0, at), Offset: at, reason: r}
}

// pathTo returns the path of the field at offset. It rescans from the top-level cursor c, so that
// the hot path need not track paths. resources is the number of resources before c.
func pathTo(c wire.Cursor, root schema.MessageID, resources, offset int) string {
	var path []byte
	b, m := c.Buf, &schema.Messages[root]
	seen := [32]int{1: resources}
	for {
		if !c.Next() && (c.Status == wire.OK || c.Start != offset) {
			return string(path)
		}

		f := m.Field(c.Num)
		if offset > c.Start && (offset >= c.Pos || f == nil) {
			if c.Num < uint32(len(seen)) {
				seen[c.Num]++
			}
			continue
		}

		path = appendField(path, f, c.Num, seen)
		if offset == c.Start || f.Kind != schema.KindMessage || c.Type != wire.Bytes {
			return string(path)
		}

		m, seen = &schema.Messages[f.Message], [32]int{}
		c = wire.NewCursor(b, c.Range())
	}
}

func appendField(path []byte, f *schema.Field, num uint32, seen [32]int) []byte {
	if num == 0 {
		return path
	}
	if len(path) > 0 {
		path = append(path, '.')
	}
	if f == nil {
		return strconv.AppendUint(append(path, "field "...), uint64(num), 10)
	}

	path = append(path, f.Name...)
	if f.Repeated {
		path = strconv.AppendInt(append(path, '['), int64(seen[num]), 10)
		path = append(path, ']')
	}
	return path
}
