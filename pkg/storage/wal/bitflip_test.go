package wal

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
)

// Setting everyBitEnv makes the test flip all 524,288 bits instead of every 17th.
const everyBitEnv = "TRIFLOW_WAL_TEST_EVERY_BIT"

var options64KiB = Options{SegmentBytes: 64 << 10}

func open64KiB(d disk) (*Log, error) {
	o := options64KiB
	if err := o.normalize(); err != nil {
		return nil, err
	}
	return open(d, o)
}

// fillFirstSegment returns a disk with one sealed segment, the record extents and the records.
func fillFirstSegment(t *testing.T) (*memDisk, map[uint64]extent, []Record) {
	d := newMemDisk()
	l, err := open64KiB(d)
	require.NoError(t, err)

	for i := 0; l.Stats().Segments < 2; i++ {
		mustAppend(t, l, i%4+1, strings.Repeat("x", 300+i*37%900))
	}

	m := model{log: l}
	extents, records := m.extents(), mustReadAll(t, l, 1)
	require.NoError(t, l.Close())
	return d, extents, records
}

func TestBitFlipLosesAtMostOneRecord(t *testing.T) {
	testenv.SkipIfShort(t)
	d, extents, records := fillFirstSegment(t)
	stride, name := 17, segmentName(1)
	if os.Getenv(everyBitEnv) != "" {
		stride = 1
	}
	const parts = 4
	for part := range parts {
		t.Run(fmt.Sprintf("part %d", part), func(t *testing.T) {
			t.Parallel()

			d := d.clone()
			data := d.files[name].data
			for bit := part * stride; bit < 8*len(data); bit += parts * stride {
				want := Stats{}
				corrupted := uint64(0)
				for p, s := range extents {
					if s.name == name && int64(bit/8) >= s.start && int64(bit/8) < s.end {
						corrupted = p
						want = Stats{Corruptions: 1, LostRecords: 1, LostWeight: records[p-1].Weight}
					}
				}
				if bit < 8*headerBytes {
					want.Corruptions = 1
				}

				data[bit/8] ^= 1 << (bit % 8)
				require.NoError(t, verifyRecovery(d, records, corrupted, want), "bit %d, in record %d", bit, corrupted)
				data[bit/8] ^= 1 << (bit % 8)
			}
		})
	}
}

// verifyRecovery checks that only the record at position corrupted (0 for none) is lost.
func verifyRecovery(d *memDisk, records []Record, corrupted uint64, want Stats) error {
	l, err := open64KiB(d)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }() // cannot fail on this disk

	read, err := readAll(l, 1)
	if err != nil {
		return err
	}

	for _, r := range records {
		switch {
		case r.Position == corrupted:
			continue
		case len(read) == 0:
			return fmt.Errorf("record %d is missing", r.Position)
		case read[0].Position != r.Position || string(read[0].Data) != string(r.Data) || read[0].Total != r.Total:
			return fmt.Errorf("read record %d, want %d", read[0].Position, r.Position)
		}

		read = read[1:]
	}
	if len(read) > 0 {
		return fmt.Errorf("corrupt record %d was returned", read[0].Position)
	}

	s := l.Stats()
	got := Stats{Corruptions: s.Corruptions, LostRecords: s.LostRecords, LostWeight: s.LostWeight}
	if got != want || s.Segments != 2 || s.TornTails != 0 {
		return fmt.Errorf("stats are %+v, want %+v", s, want)
	}
	return nil
}
