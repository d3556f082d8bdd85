package clickhouse

import (
	"bytes"
	"fmt"
	"iter"
	"unsafe"

	chproto "github.com/ClickHouse/ch-go/proto"
	"github.com/ClickHouse/clickhouse-go/v2/lib/driver"

	"github.com/triflow/triflow/pkg/otlp"
)

// loadColumns fills an empty batch. columns must have the order and the types of its columns. The driver
// loads an encoded column several times faster than it converts values one by one.
func loadColumns(batch driver.Batch, rows int, columns []chproto.ColInput) error {
	var encoded chproto.Buffer
	var source bytes.Reader
	r := chproto.NewReader(&source)
	for i, target := range batch.Columns() {
		if c, ok := columns[i].(chproto.Preparable); ok {
			if err := c.Prepare(); err != nil {
				return fmt.Errorf("prepare column %s: %w", target.Name(), err)
			}
		}
		encoded.Reset()
		columns[i].EncodeColumn(&encoded)
		source.Reset(encoded.Buf)
		if err := target.Decode(r, rows); err != nil {
			return fmt.Errorf("load column %s: %w", target.Name(), err)
		}
	}
	return nil
}

// dictionaryColumn holds a LowCardinality(String).
type dictionaryColumn = chproto.ColLowCardinality[string]

func newDictionaryColumn() *dictionaryColumn { return new(chproto.ColStr).LowCardinality() }

// borrow returns b as a string without copying it. Requests are not modified while they are written.
func borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// mapColumn holds an attributeMap. It keeps the order and the repeated keys of its source.
type mapColumn struct {
	*chproto.ColMap[string, string]
	text []byte
}

func newMapColumn() *mapColumn {
	return &mapColumn{ColMap: chproto.NewMap(newDictionaryColumn(), new(chproto.ColStr))}
}

// add adds a row of attributes in their text form.
func (c *mapColumn) add(attributes iter.Seq2[[]byte, otlp.Value]) {
	for key, value := range attributes {
		c.text = value.AppendText(c.text[:0])
		c.Keys.Append(borrow(key))
		c.Values.Append(borrow(c.text)) // ColStr copies it
	}
	c.Offsets.Append(uint64(c.Keys.Rows()))
}

// arrayOf returns an Array column. ends has the number of elements up to the end of each row.
func arrayOf[T any](ends chproto.ColUInt64, elements chproto.ColumnOf[T]) chproto.ColInput {
	return &chproto.ColArr[T]{Offsets: ends, Data: elements}
}
