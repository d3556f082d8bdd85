package partition

import (
	"context"
	"fmt"
	"sync"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// cutter makes of batches what each share gets of them. One goroutine uses it.
type cutter struct {
	divider  divider
	dividers *dividers
	writers  *sync.Pool // of *otlp.Writer
	names    [Shares]string
	sender   string // that names are made of

	position uint64 // of the batch that was cut last
	parts    []part // of it
	taken    int    // of these
}

// part is what a share gets of a batch.
type part struct {
	handoff.Batch
	share int
}

func newCutter(signal handoffv1.Signal) cutter {
	return cutter{
		divider: divider{signal: signal}, dividers: &dividers{signal: signal},
		writers: &sync.Pool{New: func() any { return new(otlp.Writer) }},
	}
}

// cut makes the parts of b that next gives. When b comes again, since a part was not taken, it changes nothing.
func (c *cutter) cut(b handoff.Batch) {
	if b.Position == c.position && c.taken < len(c.parts) {
		return
	}
	if b.Sender != c.sender {
		c.sender = b.Sender
		for i := range c.names {
			c.names[i] = fmt.Sprintf("%s#%d", b.Sender, i)
		}
	}
	c.position, c.parts, c.taken = b.Position, c.parts[:0], 0
	first, one := c.divider.read(b.Payload, b.Tenant)
	if one {
		b.Sender = c.names[first]
		c.parts = append(c.parts, part{b, first})
	} else {
		c.divide(b)
	}
	c.divider.forget()
}

// next gives the first part that is still to be pushed, or nil.
func (c *cutter) next() *part {
	if c.taken == len(c.parts) {
		return nil
	}
	return &c.parts[c.taken]
}

// take notes that the part that next gives was taken.
func (c *cutter) take() {
	c.parts[c.taken] = part{} // it is gone
	c.taken++
}

func (c *cutter) divide(b handoff.Batch) {
	var to [Shares]*otlp.Writer
	n := 0
	for share, items := range c.divider.items {
		if items > 0 {
			to[share] = c.writers.Get().(*otlp.Writer)
			n++
		}
	}
	c.divider.cut(&to)
	done := handoff.After(n, b.Done)
	for share, w := range to {
		if w != nil {
			c.parts = append(c.parts, part{c.part(b, share, w, done), share})
		}
	}
	if b.Own != nil {
		b.Own()() // the parts are copies
	}
}

// part makes the batch of a share. Its payload is read again from that of b.
func (c *cutter) part(b handoff.Batch, share int, w *otlp.Writer, done func()) handoff.Batch {
	read, tenant := b.Read, b.Tenant
	b.Sender, b.Payload, b.Items, b.Digest = c.names[share], w.Bytes(), c.divider.items[share], 0
	b.Done, b.Own, b.Read = done, nil, nil
	if read == nil {
		return b
	}
	b.Own = func() func() { return func() { c.writers.Put(w) } }
	b.Read = func(ctx context.Context) ([]byte, error) {
		whole, err := read(ctx)
		if err != nil {
			return nil, err
		}
		return c.dividers.again(whole, tenant, share)
	}
	return b
}
