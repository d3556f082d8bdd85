package offline

import (
	"bufio"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
)

const (
	// sortBufferBytes is the memory for the compressed requests of one run.
	sortBufferBytes = 16 << 20
	// recordOverheadBytes is the memory of a buffered record without its body.
	recordOverheadBytes = 48
)

// header precedes the compressed body of a request in the temporary file.
type header struct {
	UnixNano  uint64
	BodyBytes uint32
	Signal    uint8
}

type record struct {
	header
	body []byte
}

// sorter is a stable external merge sort of requests by time (Knuth, TAOCP 5.4). It writes a sorted run
// to a temporary file whenever its buffer is full. The merge holds only one header of each run in memory.
type sorter struct {
	maxBufferBytes int
	// count is the number of requests added.
	count int

	buffer      []record
	bufferBytes int
	compressed  []byte   // reused by add
	file        *os.File // nil before the first run
	isUnlinked  bool
	// runEnds has the offset in file at which each run ends.
	runEnds []int64
}

// add does not retain r.
func (s *sorter) add(r otlpfile.Request) error {
	s.compressed = s2.Encode(s.compressed[:cap(s.compressed)], r.Body)
	h := header{UnixNano: r.FirstUnixNano(), BodyBytes: uint32(len(s.compressed)), Signal: uint8(r.Signal)}

	s.buffer = append(s.buffer, record{header: h, body: slices.Clone(s.compressed)})
	s.bufferBytes += len(s.compressed) + recordOverheadBytes
	s.count++

	if s.bufferBytes < s.maxBufferBytes {
		return nil
	}
	return s.flush()
}

// flush empties the buffer into a new run.
func (s *sorter) flush() error {
	if len(s.buffer) == 0 {
		return nil
	}

	slices.SortStableFunc(s.buffer, func(a, b record) int { return cmp.Compare(a.UnixNano, b.UnixNano) })
	if err := s.writeRun(s.buffer); err != nil {
		return fmt.Errorf("write temporary file: %w", err)
	}

	s.buffer = nil
	s.bufferBytes = 0
	return nil
}

func (s *sorter) writeRun(records []record) error {
	if s.file == nil {
		file, err := os.CreateTemp("", "triflow-requests-")
		if err != nil {
			return err
		}

		// Where an open file can be removed, it does not outlast a process that is killed.
		s.file = file
		s.isUnlinked = os.Remove(file.Name()) == nil
	}

	out := bufio.NewWriter(s.file)
	for _, r := range records {
		if err := binary.Write(out, binary.LittleEndian, r.header); err != nil {
			return err
		}
		if _, err := out.Write(r.body); err != nil {
			return err
		}
	}
	if err := out.Flush(); err != nil {
		return err
	}

	end, err := s.file.Seek(0, io.SeekCurrent)
	s.runEnds = append(s.runEnds, end)
	return err
}

// merge passes all requests to visit in the order of their times. It stops at the first error.
func (s *sorter) merge(visit func(otlpfile.Request) error) error {
	if err := s.flush(); err != nil {
		return err
	}

	var (
		runs  runHeap
		start int64
	)

	for i, end := range s.runEnds {
		r := &run{index: i, in: io.NewSectionReader(s.file, start, end-start)}
		if err := r.readHeader(); err != nil {
			return fmt.Errorf("read temporary file: %w", err)
		}

		heap.Push(&runs, r)

		start = end
	}

	for len(runs) > 0 {
		request, err := runs.next()
		if err != nil {
			return fmt.Errorf("read temporary file: %w", err)
		}
		if err := visit(request); err != nil {
			return err
		}
	}
	return nil
}

func (s *sorter) close() error {
	if s.file == nil {
		return nil
	}

	err := s.file.Close()
	if s.isUnlinked {
		return err
	}
	return errors.Join(err, os.Remove(s.file.Name()))
}

// run reads a sorted part of the temporary file. in is positioned at the body that belongs to head.
type run struct {
	index int
	in    io.Reader
	head  header
}

// readHeader returns io.EOF at the end of the run.
func (r *run) readHeader() error { return binary.Read(r.in, binary.LittleEndian, &r.head) }

func (r *run) readRequest() (otlpfile.Request, error) {
	compressed := make([]byte, r.head.BodyBytes)
	if _, err := io.ReadFull(r.in, compressed); err != nil {
		return otlpfile.Request{}, err
	}

	body, err := s2.Decode(nil, compressed)
	return otlpfile.Request{Signal: otlp.Signal(r.head.Signal), Body: body}, err
}

// runHeap implements heap.Interface for the runs that have requests left.
type runHeap []*run

// next removes the earliest request.
func (h *runHeap) next() (otlpfile.Request, error) {
	earliest := (*h)[0]

	request, err := earliest.readRequest()
	if err != nil {
		return otlpfile.Request{}, err
	}

	err = earliest.readHeader()
	if errors.Is(err, io.EOF) {
		heap.Pop(h)
		return request, nil
	}

	heap.Fix(h, 0)
	return request, err
}

func (h *runHeap) Len() int      { return len(*h) }
func (h *runHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }

func (h *runHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return cmp.Or(cmp.Compare(a.head.UnixNano, b.head.UnixNano), cmp.Compare(a.index, b.index)) < 0
}

func (h *runHeap) Push(x any) {
	r, _ := x.(*run)
	*h = append(*h, r)
}

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
