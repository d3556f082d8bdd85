package clickhouse

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"net"

	chproto "github.com/ClickHouse/ch-go/proto"
	"github.com/ClickHouse/clickhouse-go/v2/lib/driver"

	"github.com/triflow/triflow/pkg/otlp"
)

// nativeColumn holds values in ClickHouse's Native format, without a state prefix. The driver loads such
// a column several times faster than it converts values one by one. The zero values are empty columns.
// See https://clickhouse.com/docs/interfaces/formats/Native.
type nativeColumn interface {
	appendTo(net.Buffers) net.Buffers
}

// loadColumns fills an empty batch. columns must have the order and the types of its columns.
func loadColumns(batch driver.Batch, rows int, columns []nativeColumn) error {
	var data net.Buffers
	for _, c := range columns {
		data = c.appendTo(data)
	}
	r := chproto.NewReader(&data)
	for _, c := range batch.Columns() {
		if err := c.Decode(r, rows); err != nil {
			return fmt.Errorf("load column %s: %w", c.Name(), err)
		}
	}
	return nil
}

// numberColumn holds a type of fixed size.
type numberColumn []byte

func (c *numberColumn) add64(n uint64) { *c = binary.LittleEndian.AppendUint64(*c, n) }
func (c *numberColumn) add32(n uint32) { *c = binary.LittleEndian.AppendUint32(*c, n) }

func (c *numberColumn) appendTo(b net.Buffers) net.Buffers { return append(b, *c) }

// stringColumn holds a String.
type stringColumn []byte

func (c *stringColumn) add(s []byte) { *c = append(binary.AppendUvarint(*c, uint64(len(s))), s...) }

func (c *stringColumn) appendTo(b net.Buffers) net.Buffers { return append(b, *c) }

// dictionaryColumn holds a LowCardinality(String).
type dictionaryColumn struct {
	positions map[string]uint32
	distinct  stringColumn
	rows      []uint32
}

func (c *dictionaryColumn) add(s []byte) {
	position, known := c.positions[string(s)]
	if !known {
		if c.positions == nil {
			c.positions = make(map[string]uint32)
		}
		position = uint32(len(c.positions))
		c.positions[string(s)] = position
		c.distinct.add(s)
	}
	c.rows = append(c.rows, position)
}

func (c *dictionaryColumn) appendTo(b net.Buffers) net.Buffers {
	if len(c.rows) == 0 {
		return b
	}
	const hasDictionary, uint32Positions = 1 << 9, 2
	var header, rows numberColumn
	rows.add64(uint64(len(c.rows)))
	if len(c.positions) <= math.MaxUint8 {
		header.add64(hasDictionary)
		rows = append(rows, make([]byte, len(c.rows))...)
		for i, position := range c.rows {
			rows[8+i] = uint8(position)
		}
	} else {
		header.add64(hasDictionary | uint32Positions)
		for _, position := range c.rows {
			rows.add32(position)
		}
	}
	header.add64(uint64(len(c.positions)))
	return append(b, header, c.distinct, rows)
}

// arrayColumn holds an Array. ends has the number of elements up to the end of each row.
type arrayColumn struct {
	ends     *numberColumn
	elements nativeColumn
}

func (c arrayColumn) appendTo(b net.Buffers) net.Buffers {
	return c.elements.appendTo(c.ends.appendTo(b))
}

// mapColumn holds an attributeMap. It keeps the order and the repeated keys of its source.
type mapColumn struct {
	ends   numberColumn
	keys   dictionaryColumn
	values stringColumn
	text   []byte
}

// mapRow is a row of a mapColumn.
type mapRow struct {
	keys   []uint32
	values []byte
}

// add adds attributes in their text form, and returns the row for repeat.
func (c *mapColumn) add(attributes iter.Seq2[[]byte, otlp.Value]) mapRow {
	keys, values := len(c.keys.rows), len(c.values)
	for key, value := range attributes {
		c.keys.add(key)
		c.text = value.AppendText(c.text[:0])
		c.values.add(c.text)
	}
	c.ends.add64(uint64(len(c.keys.rows)))
	return mapRow{c.keys.rows[keys:], c.values[values:]}
}

func (c *mapColumn) repeat(row mapRow) {
	c.keys.rows, c.values = append(c.keys.rows, row.keys...), append(c.values, row.values...)
	c.ends.add64(uint64(len(c.keys.rows)))
}

func (c *mapColumn) appendTo(b net.Buffers) net.Buffers {
	return c.values.appendTo(c.keys.appendTo(c.ends.appendTo(b)))
}
