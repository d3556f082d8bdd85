package clickhouse

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	chproto "github.com/ClickHouse/ch-go/proto"
	"github.com/ClickHouse/clickhouse-go/v2"

	"github.com/triflow/triflow/pkg/storage/codec"
)

// Dictionary is the type of a string column with few distinct values.
const Dictionary = "LowCardinality(String)"

// Column defines a column and buffers the values of one insert in the Native format. It is not safe
// for concurrent use.
type Column struct {
	name, kind, options string
	size                int     // of a value in bytes, or 0 for strings and arrays
	elements            Columns // of the tuples in an array

	rows int
	// data holds the values, or for an array the number of elements up to the end of each row.
	data []byte
	// A dictionary column has each distinct value in data once, and the position of each row's value.
	positions []uint32
	index     map[string]uint32
}

// NewColumn returns a column for a definition such as "Start Int64 CODEC(Delta, LZ4)". The type must be
// a string, Dictionary or one of those in this function.
func NewColumn(definition string) *Column {
	c := new(Column)
	c.name, definition, _ = strings.Cut(definition, " ")
	c.kind, c.options, _ = strings.Cut(definition, " ")
	switch c.kind {
	case "UInt8":
		c.size = 1
	case "UInt32":
		c.size = 4
	case "UInt64", "Int64", "Float64", "DateTime64(9)", "FixedString(8)":
		c.size = 8
	case "FixedString(16)":
		c.size = 16
	case Dictionary:
		c.index = make(map[string]uint32)
	}
	return c
}

// NewArray returns a column whose values are arrays of tuples.
func NewArray(name string, elements Columns) *Column {
	return &Column{name: name, kind: "Array(Tuple(" + elements.Definition() + "))", elements: elements}
}

// appendBytes adds a string, or the bytes of a value of fixed size.
func (c *Column) appendBytes(b []byte) {
	c.rows++
	switch {
	case c.size > 0:
		c.data = append(c.data, b[:c.size]...)
	case c.index == nil:
		c.data = codec.AppendBytes(c.data, b)
	default:
		position, known := c.index[string(b)]
		if !known {
			position = uint32(len(c.index))
			c.index[string(b)] = position
			c.data = codec.AppendBytes(c.data, b)
		}

		c.positions = append(c.positions, position)
	}
}

// appendNumber adds a number. For 0, it adds the default value of a column of any type but an array.
func (c *Column) appendNumber(n uint64) {
	var b [16]byte
	binary.LittleEndian.PutUint64(b[:], n)
	c.appendBytes(b[:c.size])
}

// endArray adds an array of the tuples that were appended to c.elements since the previous one.
func (c *Column) endArray() {
	c.rows++
	c.data = binary.LittleEndian.AppendUint64(c.data, uint64(c.elements[0].rows))
}

func (c *Column) encode(b *chproto.Buffer) {
	if c.index != nil {
		c.encodeDictionary(b)
		return
	}
	b.PutRaw(c.data)

	for _, element := range c.elements {
		element.encode(b)
	}
}

func (c *Column) encodeDictionary(b *chproto.Buffer) {
	// The block contains a dictionary, which replaces the previous one.
	const hasDictionary = 1<<9 | 1<<10
	if c.rows == 0 {
		return
	}

	key := chproto.KeyUInt32
	if len(c.index) <= math.MaxUint8 {
		key = chproto.KeyUInt8
	}
	b.PutInt64(hasDictionary | int64(key))
	b.PutInt64(int64(len(c.index)))
	b.PutRaw(c.data)
	b.PutInt64(int64(c.rows))

	for _, position := range c.positions {
		if key == chproto.KeyUInt8 {
			b.PutUInt8(uint8(position))
		} else {
			b.PutUInt32(position)
		}
	}
}

// Columns is a list of columns.
type Columns []*Column

// NewColumns calls NewColumn for each definition.
func NewColumns(definitions ...string) (all Columns) {
	for _, d := range definitions {
		all = append(all, NewColumn(d))
	}
	return all
}

// Definition returns the list for a CREATE TABLE statement.
func (cs Columns) Definition() string {
	all := make([]string, len(cs))
	for i, c := range cs {
		all[i] = strings.TrimSpace(c.name + " " + c.kind + " " + c.options)
	}
	return strings.Join(all, ", ")
}

// Names returns the names, separated by commas.
func (cs Columns) Names() string {
	all := make([]string, len(cs))
	for i, c := range cs {
		all[i] = c.name
	}
	return strings.Join(all, ", ")
}

// Append copies one value to each column. The value of an array is a [][]any with a row per tuple.
// Append panics if a value has a type that it does not list.
func (cs Columns) Append(values ...any) {
	for i, c := range cs {
		switch v := values[i].(type) {
		case string:
			c.appendBytes([]byte(v))
		case []byte:
			c.appendBytes(v)
		case uint64:
			c.appendNumber(v)
		case int64:
			c.appendNumber(uint64(v))
		case float64:
			c.appendNumber(math.Float64bits(v))
		default:
			for _, tuple := range v.([][]any) {
				c.elements.Append(tuple...)
			}
			c.endArray()
		}
	}
}

// Reset removes the values and keeps their memory.
func (cs Columns) Reset() {
	for _, c := range cs {
		c.rows = 0
		c.data = c.data[:0]
		c.positions = c.positions[:0]
		clear(c.index)
		c.elements.Reset()
	}
}

// Insert sends the values of columns as one block, unless there are none.
func (db *DB) Insert(ctx context.Context, table string, columns Columns) error {
	if columns[0].rows == 0 {
		return nil
	}

	types := make([]clickhouse.ColumnNameAndType, len(columns)) // saves a query over HTTP
	for i, c := range columns {
		types[i] = clickhouse.ColumnNameAndType{Name: c.name, Type: c.kind}
	}

	batch, err := db.PrepareBatch(clickhouse.Context(ctx, clickhouse.WithColumnNamesAndTypes(types)), "INSERT INTO "+table+" ("+columns.Names()+")")
	if err != nil {
		return fmt.Errorf("insert into %s: %w", table, err)
	}
	defer batch.Close()
	// The driver loads encoded columns several times faster than it converts values.
	var encoded chproto.Buffer
	var source bytes.Reader
	reader := chproto.NewReader(&source)
	for i, target := range batch.Columns() {
		encoded.Reset()
		columns[i].encode(&encoded)
		source.Reset(encoded.Buf)
		if err := target.Decode(reader, columns[i].rows); err != nil {
			return fmt.Errorf("load column %s of %s: %w", target.Name(), table, err)
		}
	}
	if err := batch.Send(); err != nil {
		return fmt.Errorf("insert into %s: %w", table, err)
	}
	return nil
}
