package cases

import (
	"encoding/binary"
	"regexp"
	"strconv"
	"time"
)

const (
	t0          = 1767225600_000000000 // T0 in Unix nanoseconds
	shiftWindow = int64(time.Hour)     // only timestamps this soon after T0 are shifted
)

// t0Age is how far in the past T0 is when a case starts.
const t0Age = 10 * time.Second

// shiftTo returns the timestamp shift for a case starting at now. It is a whole number of seconds,
// so that fractional digits are preserved.
func shiftTo(now time.Time) time.Duration {
	return now.Add(-t0Age).Truncate(time.Second).Sub(time.Unix(0, t0))
}

var timestampPattern = regexp.MustCompile(`\b\d{19}\b`)

// shiftJSON shifts the timestamps in JSON text, whether they are numbers or strings.
func shiftJSON(text []byte, shift time.Duration) []byte {
	return timestampPattern.ReplaceAllFunc(text, func(digits []byte) []byte {
		n, err := strconv.ParseInt(string(digits), 10, 64)
		if err != nil || !isCaseTimestamp(n) {
			return digits
		}
		return strconv.AppendInt(nil, n+int64(shift), 10)
	})
}

// shiftProto shifts the fixed64 timestamps in a protobuf message in place. Text cannot match,
// because the high bytes of a timestamp are not all ASCII.
func shiftProto(b []byte, shift time.Duration) []byte {
	for at := 0; at+8 <= len(b); at++ {
		if n := int64(binary.LittleEndian.Uint64(b[at:])); isCaseTimestamp(n) {
			binary.LittleEndian.PutUint64(b[at:], uint64(n+int64(shift)))
			at += 7
		}
	}
	return b
}

func isCaseTimestamp(n int64) bool { return n >= t0 && n < t0+shiftWindow }
