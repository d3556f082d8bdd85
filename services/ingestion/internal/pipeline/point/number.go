package point

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// Fields of a NumberDataPoint.
const (
	numberDouble protowire.Number = 4
	numberInt    protowire.Number = 6
)

// number is an optional integer or double.
type number struct {
	present, isInt bool
	int            int64
	double         float64
	count          int // points merged after the first
}

func (n *number) field(f *record.Field) bool {
	if f.Type != protowire.Fixed64Type {
		return true
	}
	switch f.Num {
	case numberDouble:
		*n = number{present: true, double: math.Float64frombits(f.Bits)}
	case numberInt:
		*n = number{present: true, isInt: true, int: int64(f.Bits)}
	}
	return true
}

func (n *number) reset()      { *n = number{} }
func (n *number) empty() bool { return !n.present }
func (n *number) valid() bool { return true }

func (n *number) float() float64 {
	if n.isInt {
		return float64(n.int)
	}
	return n.double
}

func (n *number) add(other body, method Method) bool {
	o := other.(*number)
	count := n.count + 1
	switch method {
	case Sum:
		n.sum(o)
	case Last:
		*n = *o
	case Min:
		if o.less(n) {
			*n = *o
		}
	case Max:
		if n.less(o) {
			*n = *o
		}
	case Mean:
		*n = number{present: true, double: n.float() + o.float()}
	}
	n.count = count
	return true
}

// sum adds integers exactly and falls back to float64 on overflow.
func (n *number) sum(o *number) {
	if n.isInt && o.isInt {
		if sum := n.int + o.int; (sum > n.int) == (o.int > 0) {
			n.int = sum
			return
		}
	}
	*n = number{present: true, double: n.float() + o.float()}
}

func (n *number) less(o *number) bool {
	if n.isInt && o.isInt {
		return n.int < o.int
	}
	return n.float() < o.float()
}

func (n *number) finish(method Method) {
	if method == Mean && n.count > 0 {
		n.double /= float64(n.count + 1)
	}
}

func (n *number) append(dst []byte) []byte {
	switch {
	case !n.present:
		return dst
	case n.isInt:
		dst = protowire.AppendTag(dst, numberInt, protowire.Fixed64Type)
		return protowire.AppendFixed64(dst, uint64(n.int))
	}
	return known(math.Float64bits(n.double)).append(dst, numberDouble)
}
