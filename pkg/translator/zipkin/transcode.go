package zipkin

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/jsonreader"
)

const (
	// maxDepth limits JSON nesting. Zipkin needs 4 levels, but unknown fields may have more.
	maxDepth = 64

	// Approximate bookkeeping overheads that count toward the limit.
	itemErrorBytes = 64
	groupBytes     = 256
)

// Transcode converts a JSON array of spans to an OTLP export request and appends it to dst. The
// request has one span per array element. Invalid ones are listed in itemErrs, with paths such as
// "[2].tags.error", for otlp.Request.Scan to reject. Unknown keys are ignored.
//
// An error rejects the entire array. It wraps otlp.ErrTooLarge if the output and its bookkeeping
// exceed limit bytes.
func Transcode(dst, body []byte, limit int) (request []byte, itemErrs []otlp.ItemError, err error) {
	var d decoder
	b := builder{limit: limit, resources: map[string]int{}, byKey: map[groupKey]*group{}}
	err = jsonreader.Read(body, maxDepth, func(r *jsonreader.Reader) {
		d.Reader = r
		if r.Peek() != '[' {
			got, offset := r.Describe(), r.Pos()
			r.Skip()
			r.FailAt(offset, "%s, want an array of spans", got)
		}
		d.array(func() {
			d.readSpan()
			encoded, err := translate(d.span)
			if err == nil {
				err = b.add(encoded, d.itemErr)
			}
			if err != nil {
				r.Stop(err)
			}
		})
	})
	if jsonErr, ok := errors.AsType[*jsonreader.Error](err); ok {
		jsonErr.Path = d.pathText()
	}
	if err != nil {
		return nil, nil, err
	}
	return b.appendRequest(dst)
}

// builder groups encoded spans by resource and scope, in order of first appearance.
type builder struct {
	view        otlp.Traces
	resources   map[string]int // encoded resource to its ordinal
	byKey       map[groupKey]*group
	groups      []*group
	size, limit int // bytes
	invalid     int
}

type groupKey struct {
	resource int
	scope    string // encoded
}

type group struct {
	otlp.Writer
	resource, spans int
	itemErrs        []otlp.ItemError // Item is relative to the group
}

// add adds the only span of an encoded request.
func (b *builder) add(request []byte, itemErr *otlp.ItemError) error {
	v := &b.view
	if err := v.Scan(request, otlp.LevelFraming); err != nil {
		return err
	}

	resource := v.Text(v.Resources[0].Self)
	if _, ok := b.resources[resource]; !ok {
		b.resources[resource] = len(b.resources)
	}

	key := groupKey{b.resources[resource], v.Text(v.Scopes[0].Self)}
	g := b.byKey[key]
	if g == nil {
		g = &group{resource: key.resource}
		b.byKey[key], b.groups = g, append(b.groups, g)
		b.size += groupBytes + len(request)
	} else {
		b.size += 1 + protowire.SizeBytes(int(v.Spans[0].Raw.Len))
	}
	if itemErr != nil {
		itemErr.Item = g.spans
		g.itemErrs = append(g.itemErrs, *itemErr)
		b.size += itemErrorBytes + len(itemErr.Path) + len(itemErr.Text)
		if b.invalid++; b.invalid > otlp.MaxItemErrors {
			return fmt.Errorf("%w: more than %d spans are invalid", otlp.ErrTooLarge, otlp.MaxItemErrors)
		}
	}
	if b.size > b.limit {
		return fmt.Errorf("%w: more than %d bytes as protobuf", otlp.ErrTooLarge, b.limit)
	}
	g.AddSpan(v, &v.Spans[0])
	g.spans++
	return nil
}

func (b *builder) appendRequest(dst []byte) (request []byte, itemErrs []otlp.ItemError, err error) {
	slices.SortStableFunc(b.groups, func(x, y *group) int { return x.resource - y.resource })
	parts, spans := make([][]byte, len(b.groups)), 0
	for i, g := range b.groups {
		for _, e := range g.itemErrs {
			e.Item += spans
			itemErrs = append(itemErrs, e)
		}

		parts[i], spans = g.Bytes(), spans+g.spans
	}

	request, err = otlp.Join(otlp.SignalTraces, parts...)
	return append(dst, request...), itemErrs, err
}
