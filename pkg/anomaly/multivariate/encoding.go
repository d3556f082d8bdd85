package multivariate

import (
	"encoding/binary"
	"fmt"
)

// MarshalBinary encodes the baseline and the alarm state. It omits the forest or SVM, which a
// restored Detector trains again after WarmUp rows.
func (d *Detector) MarshalBinary() (data []byte, err error) {
	for _, field := range d.fields() {
		if data, err = binary.Append(data, binary.LittleEndian, field); err != nil {
			return nil, fmt.Errorf("encode multivariate detector: %w", err)
		}
	}
	return data, nil
}

// UnmarshalBinary restores a new Detector with the same number of metrics. Discard it after an error.
func (d *Detector) UnmarshalBinary(data []byte) error {
	for _, field := range d.fields() {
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

// fields returns pointers to the state that carries over to the next row.
func (d *Detector) fields() []any {
	a, b := &d.alarm, &d.baseline
	fields := []any{
		&d.score, &d.shiftRows, b.covariance, b.precision, &b.untilRefit,
		&a.count, &a.mean, &a.variance, &a.evidence, &a.accepted, &a.openSum, &a.openRows, &a.open, &a.relearning,
	}
	for i := range b.metrics {
		m, r := &b.metrics[i], &b.metrics[i].relation
		fields = append(fields,
			&m.mean, &m.peak, &m.recent, &m.changeMean, &m.changeVariance, &m.changePeak, &m.count,
			&m.residualWeight, &m.scale, &m.freedom, &m.correlated, &m.afterGap,
			&r.count, &r.variance, &r.differences, &r.last, &r.evidence)
	}
	return fields
}
