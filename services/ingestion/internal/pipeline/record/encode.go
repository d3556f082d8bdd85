package record

import "google.golang.org/protobuf/encoding/protowire"

// Append appends a request containing items to dst. Adjacent items of one group share a message.
func (b *Batch) Append(dst []byte, items []Item) []byte {
	return append(b.appendLevel(dst, Resources, items), b.Rest...)
}

// Size returns the number of bytes that Append would append.
func (b *Batch) Size(items []Item) int { return len(b.Rest) + b.size(Resources, items) }

// next splits off the leading items that share a group at level.
func (b *Batch) next(level int, items []Item) (g *Group, run, rest []Item) {
	first := b.Ancestor(items[0], level)
	n := 1
	for n < len(items) && (items[n].Group == items[n-1].Group || b.Ancestor(items[n], level) == first) {
		n++
	}
	return &b.Levels[level][first], items[:n], items[n:]
}

// field returns the field number of a group within its parent.
func field(level int) protowire.Number {
	if level == Resources {
		return fieldTop
	}
	return fieldChildren
}

func (b *Batch) itemField() protowire.Number {
	if b.Depth() == 3 {
		return fieldPoints
	}
	return fieldChildren
}

func (b *Batch) size(level int, items []Item) (n int) {
	if level == b.Depth() {
		for i := range items {
			n += sizeBytes(fieldChildren, len(items[i].Raw))
		}
		return n
	}
	for len(items) > 0 {
		var g *Group
		var run []Item
		g, run, items = b.next(level, items)
		n += sizeBytes(field(level), b.body(level, g, run))
	}
	return n
}

// body returns the encoded size of a group, excluding its tag and length.
func (b *Batch) body(level int, g *Group, run []Item) int {
	n := b.size(level+1, run)
	if level == Metrics {
		n = sizeBytes(g.Kind, len(g.Data)+n)
	}
	if g.Self != nil {
		n += sizeBytes(fieldSelf, len(g.Self))
	}
	return n + len(g.Rest)
}

func (b *Batch) appendLevel(dst []byte, level int, items []Item) []byte {
	if level == b.Depth() {
		for i := range items {
			dst = AppendBytes(dst, b.itemField(), items[i].Raw)
		}
		return dst
	}
	for len(items) > 0 {
		var g *Group
		var run []Item
		g, run, items = b.next(level, items)
		dst = appendHead(dst, field(level), b.body(level, g, run))
		if g.Self != nil {
			dst = AppendBytes(dst, fieldSelf, g.Self)
		}
		if level == Metrics {
			dst = append(dst, g.Rest...)
			dst = appendHead(dst, g.Kind, len(g.Data)+b.size(level+1, run))
			dst = append(b.appendLevel(dst, level+1, run), g.Data...)
			continue
		}
		dst = append(b.appendLevel(dst, level+1, run), g.Rest...)
	}
	return dst
}

func appendHead(dst []byte, num protowire.Number, n int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, num, protowire.BytesType), uint64(n))
}
