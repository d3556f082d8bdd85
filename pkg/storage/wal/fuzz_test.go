package wal

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

const fuzzID = 7

func encodeSegment(payloads ...[]byte) []byte {
	var batch []*request
	for _, p := range payloads {
		r := newRequest()
		if err := r.init(1, [][]byte{p}, 1<<20); err != nil {
			panic(err)
		}

		batch = append(batch, r)
	}
	var y layout
	y.set(fuzzID, 0, 0, batch)
	return append(segmentHeader{id: fuzzID, base: 1}.encode(), bytes.Join(y.parts, nil)...)
}

// FuzzScanner checks that scanning arbitrary input terminates and yields increasing positions.
func FuzzScanner(f *testing.F) {
	good := encodeSegment([]byte("one"), nil, bytes.Repeat([]byte("three"), 100))
	f.Add(good)
	f.Add(good[:len(good)-20])
	f.Add(append(bytes.Clone(good[:headerBytes+48]), good[headerBytes:]...))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		d := newMemDisk()
		file := d.add(segmentName(1), data)
		sc := scanner{file: file, id: fuzzID, offset: headerBytes, end: int64(len(data))}
		last := uint64(0)

		for {
			r, ok := sc.next(0)
			if !ok {
				break
			}
			require.Greater(t, r.position, last)
			require.LessOrEqual(t, len(r.payload), len(data))
			last = r.position
		}
		sc.atCleanEnd(int64(len(data)))
		if len(data) >= headerBytes {
			decodeSegmentHeader(data[:headerBytes])
			decodeSlot(data[:headerBytes])
		}
	})
}

// FuzzOpen checks that Open accepts arbitrary file contents and that later appends are readable.
func FuzzOpen(f *testing.F) {
	f.Add(encodeSegment([]byte("one"), []byte("two")), slot{id: fuzzID, sequence: 1, released: 1, last: 2, total: 2}.encode())
	f.Add([]byte("short"), []byte{})
	f.Fuzz(func(t *testing.T, segment, checkpointData []byte) {
		if v, ok := blockVersion(segment[:min(len(segment), headerBytes)], segmentMagic); ok && v != version {
			t.Skip("unsupported format version")
		}

		for at := 0; at < len(checkpointData); at += slotStride {
			if checkVersion(checkpointData[at:min(len(checkpointData), at+headerBytes)], checkpointMagic) != nil {
				t.Skip("unsupported format version")
			}
		}

		d := newMemDisk()
		d.add(segmentName(1), segment)
		d.add(checkpointFileName, checkpointData)
		l := openMemory(t, d, Options{})
		if l.Stats().Position > 1<<62 {
			t.Skip("position would overflow")
		}

		p := mustAppend(t, l, 1, "new")
		records := mustReadAll(t, l, p)
		require.Len(t, records, 1)
		require.Equal(t, "new", string(records[0].Data))
	})
}
