package partition

import (
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// partitioner assigns the items of a request to partitions. It is not safe for concurrent use.
type partitioner struct {
	signal  handoffv1.Signal
	traces  otlp.Traces
	logs    otlp.Logs
	metrics otlp.Metrics
	key     xxhash.Digest

	partitions         []uint8 // by item
	resourcePartitions []uint8 // by resource
	items              [Count]int
}

// assign computes the partition of each item. It returns the first item's partition and whether all
// items share it. Empty and malformed requests go to partition 0, where the consumer handles them.
func (d *partitioner) assign(request []byte, tenant string) (first int, single bool) {
	d.partitions, d.items = d.partitions[:0], [Count]int{}
	if err := d.scan(request, tenant); err != nil || len(d.partitions) == 0 {
		return 0, true
	}
	for _, s := range d.partitions {
		d.items[s]++
	}
	first = int(d.partitions[0])
	return first, d.items[first] == len(d.partitions)
}

func (d *partitioner) scan(request []byte, tenant string) error {
	switch d.signal {
	case handoffv1.Signal_SIGNAL_TRACES:
		if err := d.traces.Scan(request, otlp.LevelFraming); err != nil {
			return err
		}
		for i := range d.traces.Spans {
			d.partitions = append(d.partitions, uint8(xxhash.Sum64(d.traces.Spans[i].Trace[:])%Count))
		}
	case handoffv1.Signal_SIGNAL_LOGS:
		if err := d.logs.Scan(request, otlp.LevelFraming); err != nil {
			return err
		}
		d.assignResources(&d.logs.Groups, tenant)
		for i := range d.logs.Records {
			d.partitions = append(d.partitions, d.resourcePartitions[d.logs.Records[i].Resource])
		}
	case handoffv1.Signal_SIGNAL_METRICS:
		if err := d.metrics.Scan(request, otlp.LevelFraming); err != nil {
			return err
		}
		d.assignResources(&d.metrics.Groups, tenant)
		for i := range d.metrics.Points {
			d.partitions = append(d.partitions, d.resourcePartitions[d.metrics.Metrics[d.metrics.Points[i].Metric].Resource])
		}
	default:
		return fmt.Errorf("cannot partition signal %v", d.signal)
	}
	return nil
}

// assignResources partitions resources by tenant and service name.
func (d *partitioner) assignResources(g *otlp.Groups, tenant string) {
	d.resourcePartitions = d.resourcePartitions[:0]
	for i := range g.Resources {
		d.key.Reset()
		_, _ = d.key.WriteString(tenant) // cannot fail
		_, _ = d.key.Write([]byte{0})
		if v, ok := g.ResourceAttr(int32(i), "service.name"); ok {
			name, _ := v.Bytes()
			_, _ = d.key.Write(name)
		}
		d.resourcePartitions = append(d.resourcePartitions, uint8(d.key.Sum64()%Count))
	}
}

// writeTo writes each item of the current request to its partition's writer, skipping nil writers.
func (d *partitioner) writeTo(writers *[Count]*otlp.Writer) {
	for i, s := range d.partitions {
		w := writers[s]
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

// reset drops references to the request.
func (d *partitioner) reset() { d.traces.Bytes, d.logs.Bytes, d.metrics.Bytes = nil, nil, nil }

// partitionerPool serves concurrent payload reloads.
type partitionerPool struct {
	signal handoffv1.Signal
	pool   sync.Pool
}

// extract returns the items of request that belong to one partition.
func (p *partitionerPool) extract(request []byte, tenant string, partition int) ([]byte, error) {
	d, _ := p.pool.Get().(*partitioner)
	if d == nil {
		d = &partitioner{signal: p.signal}
	}
	defer p.pool.Put(d)
	defer d.reset()
	if d.assign(request, tenant); d.items[partition] == 0 {
		return nil, fmt.Errorf("reloaded request has no items in partition %d", partition)
	}
	var writers [Count]*otlp.Writer
	writers[partition] = new(otlp.Writer)
	d.writeTo(&writers)
	return writers[partition].Bytes(), nil
}
