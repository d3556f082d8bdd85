package spanclass

import (
	"bytes"
	_ "embed"

	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/internal/wordmatch"
)

// tables holds the contents of known.yaml, which describes the fields.
type tables struct {
	ProbeProducts, ProbePaths, ProbePathEndings       nameSet
	BlockingCommands, StreamReadCommands, PollMethods nameSet
	StreamMethods, StreamWords                        nameSet
	BlockingParameters, WaitParameters                nameSet
	ConstraintCodes                                   nameSet
	JobFailureEvents, HandledEvents                   []string
	ExpectedPhrases, HandledExceptionPhrases          []string
	DependencyWords                                   []string
	RejectionTypes, ServerFaultPhrases                []string
	HandshakeCommands                                 nameSet
	UnsupportedPhrases                                []string
	ExportPaths, ExportServices                       []string
	HTTPMethods, ProxySpanNames                       []string
	ExportPorts                                       []int
	ResultPrefixes, FieldPrefixes                     []string
	JobPrefixes, JobStartPrefixes                     []string
	BrowserLikeProbes, ConstraintPhrases              []string
	CancelPhrases, TimeoutPhrases                     []string
	GRPCCodes                                         []string
	KeyValueSystems                                   []string
	GRPCErrors, GRPCCallerErrors                      []int
	ResponseFlags                                     []responseFlag
	SystemNames                                       map[string]string
	DefaultPorts                                      map[string]uint16
}

//go:embed known.yaml
var knownYAML []byte

// known is never modified.
var known = func() (t tables) {
	if err := yaml.UnmarshalStrict(knownYAML, &t); err != nil {
		panic(err) // the file is embedded and tested
	}
	return t
}()

// maxNameBytes exceeds the length of every name in a nameSet.
const maxNameBytes = 63

// nameSet is a set of names, indexed by length. It ignores ASCII case.
type nameSet [maxNameBytes + 1][]string

// UnmarshalText adds the whitespace-separated names.
func (s *nameSet) UnmarshalText(names []byte) error {
	for name := range bytes.FieldsSeq(names) {
		s[len(name)] = append(s[len(name)], string(name))
	}
	return nil
}

func (s *nameSet) contains(text []byte) bool {
	for _, name := range s[min(len(text), maxNameBytes)] {
		if hasPrefixFold(text, name) {
			return true
		}
	}
	return false
}

// hasPrefixFold and containsAny ignore the ASCII case of text. The other arguments are in lower case.
func hasPrefixFold(text []byte, prefix string) bool {
	return len(text) >= len(prefix) && toLower(text[0]) == prefix[0] && bytes.EqualFold(text[:len(prefix)], []byte(prefix))
}

// containsAny ignores a phrase that begins inside a word. Each phrase has at least two bytes.
func containsAny(text []byte, phrases ...string) bool {
	// Each phrase sets a bit for its first two bytes, so that one pass finds the few positions at which any may begin.
	// Both cases of a letter have the same remainder.
	const size = 32

	var first, second [size]uint32

	for i, phrase := range phrases {
		first[phrase[0]%size] |= 1 << (i % size)
		second[phrase[1]%size] |= 1 << (i % size)
	}

	for start := range len(text) - 1 {
		mayBegin := first[text[start]%size]&second[text[start+1]%size] != 0
		if !mayBegin || wordmatch.IsInsideWord(text, start) {
			continue
		}

		for _, phrase := range phrases {
			if hasPrefixFold(text[start:], phrase) {
				return true
			}
		}
	}

	return false
}

func isUpper(c byte) bool { return 'A' <= c && c <= 'Z' }

func toLower(c byte) byte {
	if isUpper(c) {
		return c - 'A' + 'a'
	}
	return c
}
