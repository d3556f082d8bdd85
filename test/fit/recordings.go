package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/node"
)

// nodeApplication is the test application of package node. Its many faults are Kubernetes edits, and resemble each other.
const nodeApplication = "node"

// openedRecordings lists the sealed recordings that the fit may use. The others are kept to score a system that Triflow has not seen.
var openedRecordings = []string{"keycloak", "kubernetes", "restate", "strapi", "temporal", "wagtail"}

// The files beside the bundles of a recording.
const (
	incidentsFile = "incidents.json"
	truthFile     = "truth.json"
)

// recording is telemetry with labelled faults.
type recording struct {
	application, name string
	// path is the file with the telemetry. The labels are in its directory, unless object is set.
	path string
	// object is the start of the "KIND/NAME" of the Kubernetes object whose edit is the only fault.
	object        string
	withoutTraces bool
}

// findRecordings returns the recordings that the project has made. dataDir may be empty.
func findRecordings(dataDir string) (all []recording) {
	add := func(application string, patterns ...string) {
		for _, pattern := range patterns {
			for _, file := range []string{"telemetry.jsonl.zst", "otlp.jsonl.zst"} {
				paths, _ := filepath.Glob(filepath.Join(pattern, file)) // a malformed dataDir finds nothing

				for _, path := range paths {
					all = append(all, recording{application: application, name: filepath.Base(filepath.Dir(path)), path: path})
				}
			}
		}
	}

	// A recording with several faults is named for its application, and is also replayed without its spans.
	add("", "lab/recordings/*")

	for _, name := range openedRecordings {
		add("", filepath.Join("lab/sealed", name))
	}

	if dataDir != "" {
		add("", filepath.Join(dataDir, "rca/identity"), filepath.Join(dataDir, "rca/mailman"))
	}

	for i, r := range slices.Clone(all) {
		all[i].application = r.name
		all = append(all, recording{application: r.name, name: r.name + "-without-traces", path: r.path, withoutTraces: true})
	}

	add("gomall", "eval/data/rca/gomall/*")
	add("quickpizza", "eval/data/rca/quickpizza/*")
	add("testbed", "../examples/incidents/*", "eval/rca/testdata/*")

	if dataDir != "" {
		for _, name := range []string{"hotel", "mallbots", "newsroom", "polyglot"} {
			add(name, filepath.Join(dataDir, "rca", name, "*"))
		}

		add(nodeApplication, filepath.Join(dataDir, "rca/kubelet/*"), filepath.Join(dataDir, "rca/kubelet-edits/*"))

		for i := range all {
			if all[i].application == nodeApplication {
				all[i].name = "kubelet-" + all[i].name
			}
		}
	}

	for _, f := range node.Faults("node") {
		all = append(all, recording{application: nodeApplication, name: f.Name, path: f.Path, object: f.Object})
	}

	return all
}

// dir returns the directory with the bundles of the pages of r.
func (r recording) dir(pagesDir string) string { return filepath.Join(pagesDir, r.application, r.name) }

// replayOnce writes the labels, the incidents and the bundles of the pages, unless an earlier call has.
func (r recording) replayOnce(ctx context.Context, runner replay.Runner, pagesDir string) error {
	dir := r.dir(pagesDir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}

	var truth grade.Truth

	if r.object == "" {
		if err := writeOnce(filepath.Join(dir, truthFile), r.encodeTruth); err != nil {
			return err
		}
		if err := readJSON(filepath.Join(dir, truthFile), &truth); err != nil {
			return err
		}
	}

	return writeOnce(filepath.Join(dir, incidentsFile), func() ([]byte, error) {
		if isHealthy := r.object == "" && len(truth.Faults) == 0; isHealthy {
			return []byte("{}"), nil
		}

		fmt.Fprintln(os.Stderr, "replaying", r.dir(""))

		return r.diagnose(ctx, runner, dir)
	})
}

// writeOnce writes a file unless it exists.
func writeOnce(path string, contents func() ([]byte, error)) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}

	data, err := contents()
	if err != nil {
		return err
	}

	return os.WriteFile(path, data, 0o644)
}

func (r recording) encodeTruth() ([]byte, error) {
	data, err := dataset.Load(filepath.Dir(r.path))
	if err != nil {
		return nil, err
	}

	return json.Marshal(data.Truth)
}

func (r recording) diagnose(ctx context.Context, runner replay.Runner, dir string) ([]byte, error) {
	if !r.withoutTraces {
		return runner.Diagnose(ctx, r.path, "--diagnosis-pages-dir", dir)
	}

	text, err := dataset.Decompress(r.path)
	if err != nil {
		return nil, err
	}

	var kept []byte

	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(line, []byte(`{"resourceSpans"`)) {
			kept = append(kept, line...)
		}
	}

	return runner.DiagnoseData(ctx, kept, "--diagnosis-pages-dir", dir)
}

// readJSON decodes a file that replayOnce has written.
func readJSON(path string, value any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	return json.Unmarshal(text, value)
}
