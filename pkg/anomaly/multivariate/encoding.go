package multivariate

import (
	"encoding/binary"
	"fmt"
)

// MarshalBinary encodes the baseline and the alarm state. It omits the forest or SVM, which a
// restored Detector trains again after WarmUp rows.
func (d *Detector) MarshalBinary() (data []byte, err error) {
	size := 0
	for field := range d.fields {
		size += binary.Size(field)
	}

	data = make([]byte, 0, size)
	for field := range d.fields {
		if data, err = binary.Append(data, binary.LittleEndian, field); err != nil {
			return nil, fmt.Errorf("encode multivariate detector: %w", err)
		}
	}
	return data, nil
}

// UnmarshalBinary restores a new Detector with the same number of metrics. Discard it after an error.
func (d *Detector) UnmarshalBinary(data []byte) error {
	for field := range d.fields {
		n, err := binary.Decode(data, binary.LittleEndian, field)
		if err != nil {
			return fmt.Errorf("decode multivariate detector: %w", err)
		}

		data = data[n:]
	}
	if len(data) > 0 {
		return fmt.Errorf("decode multivariate detector: %d extra bytes", len(data))
	}
	return nil
}

// fields yields pointers to the state that carries over to the next row.
func (d *Detector) fields(yield func(any) bool) {
	yieldAll := func(fields ...any) bool {
		for _, field := range fields {
			if !yield(field) {
				return false
			}
		}
		return true
	}

	a, b := &d.alarm, &d.baseline
	more := yieldAll(
		&d.score, &d.shiftRows, b.covariance, b.precision, &b.untilRefit,
		&a.count, &a.mean, &a.variance, &a.evidence, &a.accepted, &a.openSum, &a.openRows, &a.open, &a.relearning)
	for i := 0; more && i < len(b.metrics); i++ {
		m, r := &b.metrics[i], &b.metrics[i].relation
		more = yieldAll(
			&m.mean, &m.peak, &m.recent, &m.changeMean, &m.changeVariance, &m.changePeak, &m.count,
			&m.residualWeight, &m.scale, &m.freedom, &m.correlated, &m.afterGap,
			&r.count, &r.variance, &r.differences, &r.last, &r.evidence)
	}
}
