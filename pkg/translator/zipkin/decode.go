package zipkin

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/openzipkin/zipkin-go/model"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/jsonreader"
)

const (
	// maxMicros is the largest timestamp or duration that fits an int64 as nanoseconds.
	maxMicros = math.MaxInt64 / 1000
	// maxElements limits a span's attributes and events, leaving room for otlp.QualityKey.
	maxElements = otlp.MaxElements - 1
)

// decoder reads spans. It replaces SpanModel.UnmarshalJSON, which has no size limit and rejects
// input that real clients send, such as numeric tag values and quoted timestamps.
type decoder struct {
	*jsonreader.Reader
	path     []string
	span     model.SpanModel
	elements int             // attributes and events of span
	itemErr  *otlp.ItemError // first error in span
}

func (d *decoder) readSpan() {
	d.span, d.elements, d.itemErr = model.SpanModel{Tags: map[string]string{}}, 0, nil
	d.object(d.spanField)

	switch {
	case d.span.TraceID.Empty():
		d.within(".traceId", func() { d.reject(otlp.ViolationTraceID, "missing, want an ID") })
	case d.span.ID == 0:
		d.within(".id", func() { d.reject(otlp.ViolationSpanID, "missing, want an ID") })
	}
}

func (d *decoder) spanField(key string) {
	switch s := &d.span; key {
	case "traceId":
		s.TraceID = d.id(32, otlp.ViolationTraceID)
	case "id":
		s.ID = model.ID(d.id(16, otlp.ViolationSpanID).Low)
	case "parentId":
		s.ParentID = new(model.ID(d.id(16, otlp.ViolationParentID).Low))
	case "name":
		s.Name = d.string()
	case "kind":
		s.Kind = model.Kind(d.string())
		switch s.Kind {
		case model.Client, model.Server, model.Producer, model.Consumer:
		default:
			d.reject(otlp.ViolationValue, "%s, want CLIENT, SERVER, PRODUCER or CONSUMER", jsonreader.Quote([]byte(s.Kind)))
		}
	case "timestamp":
		s.Timestamp = time.UnixMicro(d.integer(maxMicros))
	case "duration":
		s.Duration = time.Duration(d.integer(maxMicros)) * time.Microsecond
	case "localEndpoint":
		s.LocalEndpoint = d.endpoint(localAddress)
	case "remoteEndpoint":
		s.RemoteEndpoint = d.endpoint(peerAddress)
	case "annotations":
		d.array(d.annotation)
	case "tags":
		d.object(func(key string) {
			if !d.expect(`"0tf`, "a string") {
				return
			}

			if value := d.Text(); d.addElement() {
				s.Tags[key] = string(value)
			}
		})
	case "debug":
		s.Debug = d.flag()
	case "shared":
		s.Shared = d.flag()
	default:
		d.Skip()
	}
}

// endpoint reads an endpoint. An address that is not an IP address is kept in the tag addressKey.
func (d *decoder) endpoint(addressKey string) *model.Endpoint {
	var e model.Endpoint
	var v4, v6 string
	d.object(func(key string) {
		d.addElement()

		switch key {
		case "serviceName":
			e.ServiceName = d.string()
		case "ipv4":
			v4 = d.string()
		case "ipv6":
			v6 = d.string()
		case "port":
			e.Port = uint16(d.integer(math.MaxUint16))
		default:
			d.Skip()
		}
	})
	// The translator treats both address fields alike.
	address := cmp.Or(v4, v6)
	if e.IPv4 = net.ParseIP(address); e.IPv4 == nil && address != "" {
		d.span.Tags[addressKey] = address
	}
	return &e
}

func (d *decoder) annotation() {
	a := model.Annotation{Timestamp: time.Unix(0, 0)}
	d.object(func(key string) {
		switch key {
		case "timestamp":
			a.Timestamp = time.UnixMicro(d.integer(maxMicros))
		case "value":
			a.Value = d.string()
		default:
			d.Skip()
		}
	})
	if d.addElement() {
		d.span.Annotations = append(d.span.Annotations, a)
	}
}

func (d *decoder) id(digits int, violation otlp.Violation) model.TraceID {
	text := d.string()
	id, err := model.TraceIDFromHex(text)
	switch {
	case err != nil || len(text) > digits:
		d.reject(violation, "%s, want 1 to %d hex digits", jsonreader.Quote([]byte(text)), digits)
	case id.Empty() && violation != otlp.ViolationParentID:
		d.reject(violation, "all zero, want a valid ID")
	}
	return id
}

func (d *decoder) integer(limit uint64) int64 {
	if !d.expect(`"0`, "an integer") {
		return 0
	}

	text := d.Text()
	v, ok := jsonreader.Integer(string(text), 0, limit)
	if !ok {
		d.reject(otlp.ViolationValue, "%s, want an integer from 0 to %d", jsonreader.Quote(text), limit)
		return 0
	}
	return int64(v)
}

func (d *decoder) flag() bool {
	return d.expect("tf", "true or false") && string(d.Text()) == "true" && d.addElement()
}

func (d *decoder) string() string {
	if !d.expect(`"`, "a string") {
		return ""
	}
	return string(d.Text())
}

// object calls member for each member that is not null.
func (d *decoder) object(member func(key string)) {
	if !d.expect("{", "an object") {
		return
	}
	d.Object(func(raw []byte) {
		key := string(raw)
		d.within("."+key[:min(len(key), 64)], func() {
			if d.Peek() == 'n' {
				d.Skip()
			} else {
				member(key)
			}
		})
	})
}

func (d *decoder) array(element func()) {
	if d.expect("[", "an array") {
		d.Array(func(i int) { d.within("["+strconv.Itoa(i)+"]", element) })
	}
}

func (d *decoder) within(pathElement string, read func()) {
	d.path = append(d.path, pathElement)
	read()

	d.path = d.path[:len(d.path)-1]
}

func (d *decoder) pathText() string { return strings.ToValidUTF8(strings.Join(d.path, ""), "\uFFFD") }

// expect reports whether the next value has one of the given jsontext kinds. If not, it skips the
// value and rejects the span.
func (d *decoder) expect(kinds, want string) bool {
	if strings.IndexByte(kinds, byte(d.Peek())) >= 0 {
		return true
	}
	d.reject(otlp.ViolationValue, "%s, want %s", d.Describe(), want)
	d.Skip()
	return false
}

// addElement counts an attribute or event and reports whether it is within the limit.
func (d *decoder) addElement() bool {
	if d.elements++; d.elements > maxElements {
		d.reject(otlp.ViolationCount, "more than %d tags and annotations", maxElements)
	}
	return d.elements <= maxElements
}

func (d *decoder) reject(violation otlp.Violation, format string, args ...any) {
	if d.itemErr == nil {
		d.itemErr = &otlp.ItemError{Path: d.pathText(), Text: fmt.Sprintf(format, args...), Violation: violation}
	}
}
