// Package dataset converts labeled incidents to OTLP. A data directory may contain:
//
//	nezha-ob, nezha-tt   Nezha (Yu et al. 2023): metrics per minute, traces and logs
//	petshop              PetShop (Hardt et al. 2024): metrics per 5 minutes
//	re1-*                RCAEval RE1 (Pham et al. 2025): metrics per second
//	pymicro              PyMicro: one latency series per service
//	rootcausebench       RootCauseBench: scripted metrics, traces, logs and deploys
//	*/*/truth.json       recordings, beside otlp.jsonl.zst or telemetry.jsonl.zst
//	*/*/faults.json      recordings with a sequence of faults
//
// The converters document their files. The telemetry never depends on the true cause.
//
// A recording has one OTLP/JSON export request per line, in arrival order. Its truth.json is a
// grade.Truth, as in the recordings of the testbed, or an annotation with these fields:
//
//	start_unix, end_unix  the time of the fault, in seconds
//	entities              the accepted names of the faulty entity; empty for a healthy case
//	kinds                 the accepted fault types; empty if the type is unknown
//	also                  further accepted [entity, type] pairs
//	faults                the number of simultaneous faults; if above 1, entities has one name for each
//	second_entities       for two faults with several names each, the part of entities that names the second
//	labelled              anomalous ranges without a known cause; such a case is skipped
//	description           a comment, as are injected_in, object, field, fix, source, harm, busy_cpu and warnings
//
// A faults.json is a list of annotations, each with the additional field name.
package dataset

import (
	"path/filepath"
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/test/eval/rca/grade"
)

// Set is a group of cases that are converted in the same way.
type Set struct {
	Name string
	// Variant is true if the set is another conversion of cases that are also in a main set.
	Variant bool
	Cases   []Case
}

// Case is a period of telemetry with zero or more faults.
type Case struct {
	Name string
	Load func() (*Data, error)
}

// Data is a converted case.
type Data struct {
	// Requests is in the order in which to send them.
	Requests []Request
	Truth    grade.Truth
}

// Request is an OTLP/HTTP request.
type Request struct {
	Signal      otlp.Signal
	ContentType string
	Body        []byte
}

// Find returns the sets that have cases in dir.
func Find(dir string) []Set {
	var sets []Set
	for _, d := range glob(dir, "*") {
		sets = append(sets, Recordings(filepath.Base(d), d))
	}

	for _, d := range glob(dir, "re1-*") {
		sets = append(sets, re1Set(d))
	}

	sets = append(sets, petShopSets(filepath.Join(dir, "petshop"))...)
	for _, d := range glob(dir, "nezha-*") {
		sets = append(sets, nezhaSets(d)...)
	}

	sets = append(sets,
		Set{Name: "pymicro", Cases: casesWith(dir, "pymicro/case.json", loadPyMicro)},
		Set{Name: "rootcausebench", Cases: casesWith(filepath.Join(dir, "rootcausebench"), "*/alert.json", loadRootCauseBench)})
	return slices.DeleteFunc(sets, func(s Set) bool { return len(s.Cases) == 0 })
}

// Recordings returns one set with the recordings in the subdirectories of dirs.
func Recordings(name string, dirs ...string) Set {
	s := Set{Name: name}
	for _, dir := range dirs {
		for _, c := range casesWith(dir, "*/truth.json", LoadRecording) {
			if !hasLabelledRanges(filepath.Join(dir, c.Name)) {
				s.Cases = append(s.Cases, c)
			}
		}

		s.Cases = append(s.Cases, casesWith(dir, "*/faults.json", loadSequence)...)
	}
	return s
}

// casesWith returns a case for the directory of each file that matches pattern.
func casesWith(dir, pattern string, load func(dir string) (*Data, error)) []Case {
	var cases []Case
	for _, file := range glob(dir, pattern) {
		caseDir := filepath.Dir(file)
		name, _ := filepath.Rel(dir, caseDir) // caseDir is below dir
		cases = append(cases, Case{Name: name, Load: func() (*Data, error) { return load(caseDir) }})
	}
	return cases
}

// variant returns a set of every second case, which keeps the evaluation short.
func variant(name string, cases []Case) Set {
	s := Set{Name: name, Variant: true}
	for i := 0; i < len(cases); i += 2 {
		s.Cases = append(s.Cases, cases[i])
	}
	return s
}
