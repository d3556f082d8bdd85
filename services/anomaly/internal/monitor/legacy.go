package monitor

import (
	"math"
	"math/bits"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// legacyBuffer holds the points that follow the baseline of a derived series in the snapshots of
// format 9 and earlier.
type legacyBuffer struct {
	// Data holds the points, newest first. Each has its value, weight and exposure, and the number of
	// windows to the preceding point.
	Data   []byte
	Newest int64
}

// points returns the points, oldest first.
func (b legacyBuffer) points() (points []detect.Point) {
	r := codec.Reader{Buf: b.Data}
	readFloat := func() float64 { return math.Float64frombits(bits.ReverseBytes64(r.Uvarint())) }

	for at := b.Newest; len(r.Buf) > 0 && !r.Failed; at -= int64(r.Uvarint()) * step {
		points = append(points, detect.Point{At: at, Value: readFloat(), Weight: readFloat(), Exposure: readFloat()})
	}

	slices.Reverse(points)
	return points
}
