package partition

import (
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// divider finds out which share each item of a request belongs to, and cuts the request up. One goroutine uses it.
type divider struct {
	signal  handoffv1.Signal
	traces  otlp.Traces
	logs    otlp.Logs
	metrics otlp.Metrics
	key     xxhash.Digest

	shares []uint8 // by item
	owners []uint8 // by resource
	items  [Shares]int
}

// read notes the share of each item, and gives that of the first. one tells that all are in it. What cannot be read, or holds no
// item, is all in share 0: to refuse it is up to the receiver.
func (d *divider) read(request []byte, tenant string) (first int, one bool) {
	d.shares, d.items = d.shares[:0], [Shares]int{}
	if err := d.scan(request, tenant); err != nil || len(d.shares) == 0 {
		return 0, true
	}
	for _, s := range d.shares {
		d.items[s]++
	}
	first = int(d.shares[0])
	return first, d.items[first] == len(d.shares)
}

func (d *divider) scan(request []byte, tenant string) error {
	switch d.signal {
	case handoffv1.Signal_SIGNAL_TRACES:
		if err := d.traces.Scan(request, otlp.LevelFraming); err != nil {
			return err
		}
		for i := range d.traces.Spans {
			d.shares = append(d.shares, uint8(xxhash.Sum64(d.traces.Spans[i].Trace[:])%Shares))
		}
	case handoffv1.Signal_SIGNAL_LOGS:
		if err := d.logs.Scan(request, otlp.LevelFraming); err != nil {
			return err
		}
		d.own(&d.logs.Groups, tenant)
		for i := range d.logs.Records {
			d.shares = append(d.shares, d.owners[d.logs.Records[i].Resource])
		}
	case handoffv1.Signal_SIGNAL_METRICS:
		if err := d.metrics.Scan(request, otlp.LevelFraming); err != nil {
			return err
		}
		d.own(&d.metrics.Groups, tenant)
		for i := range d.metrics.Points {
			d.shares = append(d.shares, d.owners[d.metrics.Metrics[d.metrics.Points[i].Metric].Resource])
		}
	default:
		return fmt.Errorf("signal %v is not divided", d.signal)
	}
	return nil
}

// own finds the share of each resource, by the tenant and the name of its service.
func (d *divider) own(g *otlp.Groups, tenant string) {
	d.owners = d.owners[:0]
	for i := range g.Resources {
		d.key.Reset()
		_, _ = d.key.WriteString(tenant) // it gives no error
		_, _ = d.key.Write([]byte{0})
		if v, ok := g.ResourceAttr(int32(i), "service.name"); ok {
			name, _ := v.Bytes()
			_, _ = d.key.Write(name)
		}
		d.owners = append(d.owners, uint8(d.key.Sum64()%Shares))
	}
}

// cut writes what the request that was read last has of each share that to knows a writer for.
func (d *divider) cut(to *[Shares]*otlp.Writer) {
	for i, s := range d.shares {
		w := to[s]
		if w == nil {
			continue
		}
		switch d.signal {
		case handoffv1.Signal_SIGNAL_TRACES:
			w.AddSpan(&d.traces, &d.traces.Spans[i])
		case handoffv1.Signal_SIGNAL_LOGS:
			w.AddRecord(&d.logs, &d.logs.Records[i])
		default:
			w.AddPoint(&d.metrics, &d.metrics.Points[i])
		}
	}
}

// forget lets go of the request.
func (d *divider) forget() { d.traces.Bytes, d.logs.Bytes, d.metrics.Bytes = nil, nil, nil }

// dividers are used again, for what has to be cut once more.
type dividers struct {
	signal handoffv1.Signal
	pool   sync.Pool
}

// again gives what a request has of one share.
func (p *dividers) again(request []byte, tenant string, share int) ([]byte, error) {
	d, _ := p.pool.Get().(*divider)
	if d == nil {
		d = &divider{signal: p.signal}
	}
	defer p.pool.Put(d)
	defer d.forget()
	if d.read(request, tenant); d.items[share] == 0 {
		return nil, fmt.Errorf("share %d of a request: it held some, and does no more", share)
	}
	var to [Shares]*otlp.Writer
	to[share] = new(otlp.Writer)
	d.cut(&to)
	return to[share].Bytes(), nil
}
