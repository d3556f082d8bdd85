package summary

// Stepper sums the blocks of some services into one row for each key and step. It is not safe for concurrent use.
type Stepper struct {
	merger *Merger

	start, step, stepEnd int64
	rows                 []*Row
}

// NewStepper returns a Stepper that divides r into steps of a positive length in milliseconds. services has IDs.
func NewStepper(r Range, step int64, services []string) *Stepper {
	m := NewMerger(Ranges{r}, r.End)
	m.services = map[string]bool{}

	for _, service := range services {
		m.services[service] = true
	}

	return &Stepper{merger: m, start: r.Start, step: step}
}

// Add is like Merger.Add.
func (s *Stepper) Add(writer uint64, b Block) {
	end := s.start + (b.Window-s.start+s.step-1)/s.step*s.step

	if b.Window != 0 && end != s.stepEnd {
		s.endStep()
		s.stepEnd = end
	}

	s.merger.Add(writer, b)
}

func (s *Stepper) endStep() {
	m := s.merger
	m.endWindow()

	for index := range m.rows {
		sum := &m.sums[index]

		if sum.Count > 0 {
			row := &Row{Key: m.rows[index].Key}
			row.Text = ""
			row.Counts = Counts{Count: sum.Count, Seconds: sum.micros / 1e6, Histogram: sum.Histogram, First: s.stepEnd, Last: s.stepEnd}

			s.rows = append(s.rows, row)
		}

		sum.Counts = Counts{}
		sum.micros = 0
	}
}

// SizeBytes returns the approximate memory of the rows.
func (s *Stepper) SizeBytes() int64 { return s.merger.SizeBytes() + int64(bytesPerRow*len(s.rows)) }

// Rows is like Merger.Rows, but orders the rows by their steps. First and Last of each are the end of its step. The rows have
// no examples and no original messages, so several rows of one step may have the same key.
func (s *Stepper) Rows() (rows []*Row, incomplete bool) {
	s.endStep()

	return s.rows, s.merger.incomplete
}
