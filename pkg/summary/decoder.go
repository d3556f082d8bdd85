package summary

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// keptPartitions is the number of partitions whose keys a Decoder remembers: the current one and its neighbors.
const keptPartitions = 3

// Sample holds the observations of one key in one window. Its counts are negative if it only retracts earlier ones.
type Sample struct {
	*Key
	Window         int64
	Count, Seconds float64
	Histogram      exphist.Histogram[float64]
	// Trace is an example, or is zero.
	Trace id.Trace
}

// Decoder converts blocks to samples. Unlike a Merger, it is meant to be kept, and parses each key of a partition once.
// The zero value is ready to use. It is not safe for concurrent use.
type Decoder struct {
	// partitions is in the order of their last use.
	partitions []*decodedPartition
	touched    []*decodedKey
}

type decodedPartition struct {
	number       int64
	dictionaries map[dictionaryID][]*decodedKey
	byEncoding   map[string]*decodedKey
	// isRead has the hashes of the blocks of keys that have been read.
	isRead map[uint64]bool
}

type decodedKey struct {
	Key
	encoded string
	// sample is nil unless the key is in Decoder.touched.
	sample *Sample
}

// Add adds a block of a writer, without retaining it. The blocks of keys must precede the rows that refer to them, and
// may be repeated. It skips malformed rows, and rows with an unknown key.
func (d *Decoder) Add(writer uint64, b Block) {
	p := d.partition(b.Partition)

	if b.Window == 0 {
		p.addKeys(writer, b.Data)
		return
	}

	r := codec.Reader{Buf: b.Data}
	readTotals(&r)
	keys := p.dictionaries[dictionaryID{writer, r.Uvarint()}]
	traces := r.Bytes()

	for len(r.Buf) > 0 && !r.Failed {
		s := d.sampleOf(keys, r.Uvarint())
		traceIndex := r.Uvarint()

		s.Window = max(s.Window, b.Window)
		s.Seconds += readSigned(&r) / 1e6

		count := readBuckets(&r, &s.Histogram)
		s.Count += count

		if count > 0 && traceIndex < uint64(len(traces))/traceBytes {
			// The choice does not depend on the order of the blocks.
			if trace := id.Trace(traces[traceIndex*traceBytes:]); s.Trace.IsZero() || compareTraces(trace, s.Trace) < 0 {
				s.Trace = trace
			}
		}
	}
}

// sampleOf returns the sample of a key, or a sample that is discarded if its number is unknown.
func (d *Decoder) sampleOf(keys []*decodedKey, number uint64) *Sample {
	if number >= uint64(len(keys)) || keys[number] == nil {
		return &Sample{}
	}

	k := keys[number]
	if k.sample == nil {
		k.sample = &Sample{Key: &k.Key}
		d.touched = append(d.touched, k)
	}

	return k.sample
}

// Take returns the sums of the rows that were added since the previous call, in an order that depends only on their
// keys. The keys are shared, and must not be modified.
func (d *Decoder) Take() []*Sample {
	slices.SortFunc(d.touched, func(a, b *decodedKey) int {
		return cmp.Or(cmp.Compare(a.encoded, b.encoded), cmp.Compare(a.sample.Window, b.sample.Window))
	})

	samples := make([]*Sample, 0, len(d.touched))

	for _, k := range d.touched {
		if k.sample.Count != 0 {
			samples = append(samples, k.sample)
		}

		k.sample = nil
	}

	clear(d.touched)
	d.touched = d.touched[:0]

	return samples
}

func (d *Decoder) partition(number int64) *decodedPartition {
	for i, p := range slices.Backward(d.partitions) {
		if p.number == number {
			d.partitions = append(slices.Delete(d.partitions, i, i+1), p)
			return p
		}
	}

	if len(d.partitions) == keptPartitions {
		d.partitions = slices.Delete(d.partitions, 0, 1)
	}

	p := &decodedPartition{
		number: number, dictionaries: map[dictionaryID][]*decodedKey{}, byEncoding: map[string]*decodedKey{}, isRead: map[uint64]bool{},
	}
	d.partitions = append(d.partitions, p)

	return p
}

func (p *decodedPartition) addKeys(writer uint64, data []byte) {
	hash := xxhash.Sum64(data) ^ writer
	if p.isRead[hash] {
		return
	}

	p.isRead[hash] = true

	r := decompress(data)
	dictionary := dictionaryID{writer, r.Uvarint()}
	keys := p.dictionaries[dictionary]

	for number := r.Uvarint(); len(r.Buf) > 0 && !r.Failed && number < maxKeyNumber; number++ {
		for uint64(len(keys)) <= number {
			keys = append(keys, nil)
		}

		keys[number] = p.intern(r.Bytes())
	}

	p.dictionaries[dictionary] = keys
}

// intern returns nil for a malformed key.
func (p *decodedPartition) intern(encoded []byte) *decodedKey {
	if k := p.byEncoding[string(encoded)]; k != nil {
		return k
	}

	text := string(encoded)

	key, ok := parseKey(text)
	if !ok {
		return nil
	}

	p.byEncoding[text] = &decodedKey{Key: key, encoded: text}

	return p.byEncoding[text]
}
