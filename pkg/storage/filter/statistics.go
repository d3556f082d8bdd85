package filter

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// Statistics describe the values in a set of spans, so that a search can skip the set without
// decoding it (Moerkotte, "Small Materialized Aggregates", 1998). They have a column for each
// attribute key, regardless of scope, and for the intrinsics that hasColumn lists. A column is either
// a dictionary of all distinct values, or a sketch with their ranges, trigrams and digits. The encoding is:
//
//	version | whether columns were omitted | per column: ID (4 bytes), length, form, content
//
// The last column may have the form formCommon. It holds the locations of each other column, followed by the
// common values; see commonValue. Up to two columns of the form formRoots precede it; see rootColumn.
type Statistics []byte

// statisticsVersion must change with the encoding, and when hasColumn gains an intrinsic.
const statisticsVersion = 1

// Forms of a column.
const (
	formDictionary = iota
	formSketch
	formCommon
	formRoots
)

const (
	// maxColumns bounds the memory of a builder. Conditions on further keys exclude nothing.
	maxColumns = 512
	// maxDictionaryBytes holds about a dozen host names or operations.
	maxDictionaryBytes = 256
	// While statistics exceed targetStatisticsBytes, the limit on dictionaries and trigram filters
	// is halved, down to minColumnBytes.
	targetStatisticsBytes, minColumnBytes = 4 << 10, 32
)

func hasColumn(i Intrinsic) bool {
	return i == Name || i == StatusMessage || i == EventName || i == Service
}

// columnID identifies the column of a key or an intrinsic. Names with the same ID share a column,
// which only makes it less selective.
func columnID(name []byte) uint32 { return uint32(xxhash.Sum64(name)) }

// commonColumnName gives the column of formCommon an ID that versions without that form do not look up.
const commonColumnName = "\x00common"

func (f Field) columnName() string {
	if f.Intrinsic != "" {
		return string(f.Intrinsic)
	}

	return f.Key
}

func (s Statistics) isKnown() bool { return len(s) >= 2 && s[0] == statisticsVersion }

// omitsColumns reports whether a field without a column may have values.
func (s Statistics) omitsColumns() bool { return s[1] != 0 }

// columns yields the ID of each column, and its form and content.
func (s Statistics) columns() iter.Seq2[uint32, []byte] {
	return func(yield func(uint32, []byte) bool) {
		for r := (codec.Reader{Buf: s[2:]}); len(r.Buf) > 0; {
			id := r.Next(4)
			content := r.Bytes()

			if len(content) == 0 || !yield(binary.LittleEndian.Uint32(id), content) {
				return
			}
		}
	}
}

// column returns the position of a column, and its form and content. The content is nil if there is no such column.
func (s Statistics) column(name string) (position int, content []byte) {
	wanted := columnID([]byte(name))

	for id, content := range s.columns() {
		if id == wanted && (content[0] == formDictionary || content[0] == formSketch) {
			return position, content
		}

		position++
	}

	return position, nil
}

// commonColumn returns the two parts of the column of formCommon, which are empty if there is none.
func (s Statistics) commonColumn() (locations, values []byte) {
	for _, content := range s.columns() {
		if content[0] == formCommon {
			r := codec.Reader{Buf: content[1:]}
			locations = r.Bytes()

			return locations, r.Buf
		}
	}

	return nil, nil
}

// locationsOf returns the locations in which an attribute may occur.
func (s Statistics) locationsOf(key string) location {
	position, _ := s.column(key)
	if locations, _ := s.commonColumn(); position < len(locations) {
		return location(locations[position])
	}

	return onSpan | onResource | onEvent
}

// MayMatch returns false only if none of the spans satisfies e. It returns true if s is empty or has
// an unknown version. The caller must have verified the integrity of s.
func (s Statistics) MayMatch(e Expr) bool {
	if !s.isKnown() {
		return true
	}

	mayMatchEach := match(e, false, func(f Field, condition Expr, negated bool) bool {
		if negated {
			inEverySpan, _ := s.prove(f, condition)
			return inEverySpan
		}

		return s.maySatisfy(f, condition)
	})

	return mayMatchEach && s.mayMatchIntervals(Conjuncts(e))
}

// maySatisfy reports whether a value of f may satisfy a condition.
func (s Statistics) maySatisfy(f Field, condition Expr) bool {
	if f.Intrinsic != "" && !hasColumn(f.Intrinsic) {
		return true
	}

	_, content := s.column(f.columnName())
	if content == nil {
		return s.omitsColumns()
	}

	return columnMaySatisfy(content, condition)
}

// mayMatchIntervals reports whether one value may satisfy all comparisons of an attribute, as in a > 1 && a < 5.
func (s Statistics) mayMatchIntervals(conjuncts []Expr) bool {
	for i, conjunct := range conjuncts {
		first, isComparison := conjunct.(Comparison)
		if !isComparison || first.Field.Intrinsic != "" {
			continue
		}

		interval := []Expr{conjunct}

		for _, later := range conjuncts[i+1:] {
			if c, ok := later.(Comparison); ok && c.Field == first.Field {
				interval = append(interval, later)
			}
		}

		if len(interval) > 1 && s.isSingleValued(first.Field) && !s.maySatisfyAll(first.Field.Key, interval) {
			return false
		}
	}

	return true
}

// isSingleValued returns true only if no span has an attribute more than once. Events, links and nested maps can repeat a key.
func (s Statistics) isSingleValued(f Field) bool {
	isOnEvent := f.Scope == ScopeEvent || f.Scope == Unscoped && s.locationsOf(f.Key)&onEvent != 0
	if isOnEvent || f.Scope == ScopeLink || s.omitsColumns() {
		return false
	}

	for i := range len(f.Key) {
		if f.Key[i] != '.' {
			continue
		}

		if _, outer := s.column(f.Key[:i]); outer != nil {
			return false
		}
	}

	return true
}

// maySatisfyAll reports whether one value of an attribute may satisfy all conditions.
func (s Statistics) maySatisfyAll(key string, conditions []Expr) bool {
	_, content := s.column(key)
	if content == nil || content[0] != formDictionary {
		return true
	}

	for r := (codec.Reader{Buf: content[1:]}); len(r.Buf) > 0; {
		v := attributeValue(otlp.ValueOf(r.Bytes()))
		if !slices.ContainsFunc(conditions, func(c Expr) bool { return !v.satisfies(c) }) {
			return true
		}
	}

	return false
}

// hasOnlyStrings returns true only if all values of an attribute are strings. It ignores dictionaries, for which
// MayMatch is exact.
func (s Statistics) hasOnlyStrings(key string) bool {
	if !s.isKnown() {
		return false
	}

	_, content := s.column(key)
	if content == nil || content[0] != formSketch {
		return false
	}

	r := codec.Reader{Buf: content[1:]}

	return readSketch(&r).kinds&(hasNumber|hasOther) == 0 && !r.Failed
}

func columnMaySatisfy(content []byte, condition Expr) bool {
	r := codec.Reader{Buf: content}
	if r.Byte() == formSketch {
		s := readSketch(&r)
		return r.Failed || s.maySatisfy(condition)
	}

	for len(r.Buf) > 0 {
		if v := attributeValue(otlp.ValueOf(r.Bytes())); v.satisfies(condition) {
			return true
		}
	}
	return r.Failed
}
