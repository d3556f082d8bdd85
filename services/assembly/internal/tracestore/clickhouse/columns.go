package clickhouse

import (
	"bytes"
	"fmt"
	"iter"
	"math"

	chproto "github.com/ClickHouse/ch-go/proto"
	"github.com/ClickHouse/clickhouse-go/v2/lib/driver"

	"github.com/triflow/triflow/pkg/otlp"
)

// columnLoader fills batches with encoded columns, which the driver loads several times faster than it
// converts values one by one. The zero value is ready to use.
type columnLoader struct{ encoded chproto.Buffer }

// load fills an empty batch. columns must have the order and the types of its columns.
func (l *columnLoader) load(batch driver.Batch, rows int, columns []columnData) error {
	var source bytes.Reader
	r := chproto.NewReader(&source)
	for i, target := range batch.Columns() {
		l.encoded.Reset()
		columns[i].EncodeColumn(&l.encoded)
		source.Reset(l.encoded.Buf)
		if err := target.Decode(r, rows); err != nil {
			return fmt.Errorf("load column %s: %w", target.Name(), err)
		}
	}
	return nil
}

// columnData is the part of a ch-go column that inserts use.
type columnData interface {
	EncodeColumn(*chproto.Buffer)
	Reset()
}

// dictionaryColumn holds a LowCardinality(String). Unlike chproto.ColLowCardinality, it has no string
// per row for the garbage collector to scan. The zero value is an empty column.
type dictionaryColumn struct {
	positions map[string]uint32
	distinct  chproto.ColStr
	rows      chproto.ColUInt32
}

func (c *dictionaryColumn) add(s []byte) {
	position, known := c.positions[string(s)]
	if !known {
		if c.positions == nil {
			c.positions = make(map[string]uint32)
		}
		position = uint32(len(c.positions))
		c.positions[string(s)] = position
		c.distinct.AppendBytes(s)
	}
	c.rows.Append(position)
}

// EncodeColumn implements columnData.
func (c *dictionaryColumn) EncodeColumn(b *chproto.Buffer) {
	raw := chproto.ColLowCardinalityRaw{Index: &c.distinct, Key: chproto.KeyUInt32, Keys32: c.rows}
	if len(c.positions) <= math.MaxUint8 {
		raw.Key, raw.Keys8 = chproto.KeyUInt8, make(chproto.ColUInt8, len(c.rows))
		for i, position := range c.rows {
			raw.Keys8[i] = uint8(position)
		}
	}
	raw.EncodeColumn(b)
}

// Reset implements columnData.
func (c *dictionaryColumn) Reset() {
	clear(c.positions)
	c.distinct.Reset()
	c.rows.Reset()
}

// arrayColumn holds an Array. ends has the number of elements up to the end of each row.
type arrayColumn struct {
	ends     *chproto.ColUInt64
	elements columnData
}

// EncodeColumn implements columnData.
func (c arrayColumn) EncodeColumn(b *chproto.Buffer) {
	c.ends.EncodeColumn(b)
	c.elements.EncodeColumn(b)
}

// Reset implements columnData.
func (c arrayColumn) Reset() {
	c.ends.Reset()
	c.elements.Reset()
}

// mapColumn holds an attributeMap. It keeps the order and the repeated keys of its source.
type mapColumn struct {
	ends   chproto.ColUInt64
	keys   dictionaryColumn
	values chproto.ColStr
}

// mapRow is the range of a row's entries.
type mapRow struct{ from, to int }

// add adds attributes in their text form, and returns the row for repeat.
func (c *mapColumn) add(attributes iter.Seq2[[]byte, otlp.Value]) mapRow {
	from := c.values.Rows()
	for key, value := range attributes {
		c.keys.add(key)
		start := len(c.values.Buf)
		c.values.Buf = value.AppendText(c.values.Buf)
		c.values.Pos = append(c.values.Pos, chproto.Position{Start: start, End: len(c.values.Buf)})
	}
	c.ends.Append(uint64(c.values.Rows()))
	return mapRow{from, c.values.Rows()}
}

// repeat adds an earlier row again, without copying its text.
func (c *mapColumn) repeat(row mapRow) {
	c.keys.rows.AppendArr(c.keys.rows[row.from:row.to])
	c.values.Pos = append(c.values.Pos, c.values.Pos[row.from:row.to]...)
	c.ends.Append(uint64(c.values.Rows()))
}

// EncodeColumn implements columnData.
func (c *mapColumn) EncodeColumn(b *chproto.Buffer) {
	c.ends.EncodeColumn(b)
	c.keys.EncodeColumn(b)
	c.values.EncodeColumn(b)
}

// Reset implements columnData.
func (c *mapColumn) Reset() {
	c.ends.Reset()
	c.keys.Reset()
	c.values.Reset()
}
