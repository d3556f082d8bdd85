package pipeline

import "sync/atomic"

// counter counts items and bytes. It is safe for concurrent use.
type counter struct{ items, bytes atomic.Uint64 }

func (c *counter) add(v volume) {
	c.items.Add(uint64(v.items))
	c.bytes.Add(uint64(v.bytes))
}

// volume is a number of items and their encoded size, excluding resources and scopes.
type volume struct{ items, bytes int }

func (v *volume) add(raw []byte) { v.items, v.bytes = v.items+1, v.bytes+len(raw) }

func (v *volume) plus(o volume) { v.items, v.bytes = v.items+o.items, v.bytes+o.bytes }

func volumeOf(raw []byte) volume { return volume{1, len(raw)} }
