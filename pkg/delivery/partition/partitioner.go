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
	signal handoffv1.Signal
	count  uint64 // number of partitions
	traces otlp.Traces
	logs   otlp.Logs
	key    xxhash.Digest

	partitions         []uint8 // by item
	resourcePartitions []uint8 // by resource
	items              [maxCount]int
}

// assign computes the partition of each item. It returns the first item's partition and whether all
// items share it. Empty and malformed requests go to partition 0, where the consumer handles them.
func (p *partitioner) assign(request []byte, tenant string) (first int, single bool) {
	p.partitions, p.items = p.partitions[:0], [maxCount]int{}
	if err := p.scan(request, tenant); err != nil || len(p.partitions) == 0 {
		return 0, true
	}

	for _, s := range p.partitions {
		p.items[s]++
	}

	first = int(p.partitions[0])
	return first, p.items[first] == len(p.partitions)
}

func (p *partitioner) scan(request []byte, tenant string) error {
	switch p.signal {
	case handoffv1.Signal_SIGNAL_TRACES:
		if err := p.traces.Scan(request, otlp.LevelFraming); err != nil {
			return err
		}

		for i := range p.traces.Spans {
			p.partitions = append(p.partitions, uint8(xxhash.Sum64(p.traces.Spans[i].Trace[:])%p.count))
		}
	case handoffv1.Signal_SIGNAL_LOGS:
		if err := p.logs.Scan(request, otlp.LevelFraming); err != nil {
			return err
		}
		p.assignResources(&p.logs.Groups, tenant)

		for i := range p.logs.Records {
			p.partitions = append(p.partitions, p.resourcePartitions[p.logs.Records[i].Resource])
		}
	default:
		return fmt.Errorf("cannot partition signal %v", p.signal)
	}
	return nil
}

// assignResources partitions resources by tenant and service name.
func (p *partitioner) assignResources(g *otlp.Groups, tenant string) {
	p.resourcePartitions = p.resourcePartitions[:0]
	for i := range g.Resources {
		p.key.Reset()
		_, _ = p.key.WriteString(tenant) // cannot fail
		_, _ = p.key.Write([]byte{0})
		if v, ok := g.ResourceAttr(int32(i), "service.name"); ok {
			name, _ := v.Bytes()
			_, _ = p.key.Write(name)
		}

		p.resourcePartitions = append(p.resourcePartitions, uint8(p.key.Sum64()%p.count))
	}
}

// writeTo writes each item of the current request to its partition's writer, skipping nil writers.
func (p *partitioner) writeTo(writers *[maxCount]*otlp.Writer) {
	for i, s := range p.partitions {
		w := writers[s]
		if w == nil {
			continue
		}
		if p.signal == handoffv1.Signal_SIGNAL_TRACES {
			w.AddSpan(&p.traces, &p.traces.Spans[i])
		} else {
			w.AddRecord(&p.logs, &p.logs.Records[i])
		}
	}
}

// reset drops references to the request.
func (p *partitioner) reset() { p.traces.Bytes, p.logs.Bytes = nil, nil }

// partitionerPool serves concurrent payload reloads.
type partitionerPool struct {
	signal handoffv1.Signal
	count  uint64
	pool   sync.Pool
}

// extract returns the items of request that belong to one partition.
func (p *partitionerPool) extract(request []byte, tenant string, partition int) ([]byte, error) {
	d, _ := p.pool.Get().(*partitioner)
	if d == nil {
		d = &partitioner{signal: p.signal, count: p.count}
	}
	defer p.pool.Put(d)
	defer d.reset()
	if d.assign(request, tenant); d.items[partition] == 0 {
		return nil, fmt.Errorf("reloaded request has no items in partition %d", partition)
	}
	var writers [maxCount]*otlp.Writer
	writers[partition] = new(otlp.Writer)
	d.writeTo(&writers)
	return writers[partition].Bytes(), nil
}
