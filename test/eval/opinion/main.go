// Command opinion scores a language model on the first pages of labeled recordings.
//
// It writes a prompt for each fault that pages, gets the missing answers from a model if one is configured, and scores the
// answers. All of these are files in one directory, so each step can also be done by hand or repeated. The names of the
// files reveal no label. See docs/how-to/second-opinion.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/alecthomas/kong"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/opinion"
	"github.com/triflow/triflow/pkg/opinion/chat"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// grace is the time after a fault in which its page still counts.
const grace = 30 * time.Second

// keyFile has the cases. It must not be shown to a model.
const keyFile = "key.json"

type evaluation struct {
	Dir        string      `required:"" help:"Directory for the prompts and the answers."`
	Binary     string      `default:"triflow" help:"Path of the triflow binary."`
	Model      chat.Config `embed:"" prefix:"model-"`
	Recordings []string    `arg:"" optional:"" help:"Directories with telemetry.jsonl.zst and faults.json. Without them, the existing prompts are used."`
}

// fault is an element of faults.json.
type fault struct {
	Name     string   `json:"name"`
	Start    float64  `json:"start_unix"`
	End      float64  `json:"end_unix"`
	Entities []string `json:"entities"`
	// SecondEntities names the other one of two simultaneous faults.
	SecondEntities []string `json:"second_entities,omitempty"`
}

// testCase is a fault with its first page.
type testCase struct {
	Recording string `json:"recording"`
	Fault     fault  `json:"fault"`
	// Page is a diagnosisv1.IncidentMessage. It is empty if the fault has no page.
	Page json.RawMessage `json:"page,omitempty"`
}

func main() {
	var e evaluation

	k := kong.Parse(&e, kong.Name("opinion"))
	k.FatalIfErrorf(e.run(context.Background(), os.Stdout))
}

func (e *evaluation) run(ctx context.Context, out io.Writer) error {
	if len(e.Recordings) > 0 {
		if err := e.writePrompts(ctx, out); err != nil {
			return err
		}
	}

	var cases []testCase
	if err := readJSON(filepath.Join(e.Dir, keyFile), &cases); err != nil {
		return err
	}

	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CASE\tRECORDING\tFAULT\tTRIFLOW\tMODEL\tANSWER")

	own, model := map[string]int{}, map[string]int{}
	wrongConfirmed := 0

	for n, c := range cases {
		r, err := e.score(ctx, n, c)
		if err != nil {
			return err
		}

		own[r.own]++
		model[r.model]++

		if r.own == wrong && r.isConfirmed {
			wrongConfirmed++
		}

		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\t%s\n", n+1, c.Recording, c.Fault.Name, r.own, r.model, r.detail)
	}

	fmt.Fprintf(table, "\nOf %d faults, %d have a page, and %d of these pages name the right entity.\n", len(cases), len(cases)-own[noPage], own[right])
	fmt.Fprintf(table, "Wrong, but confirmed: %d.\n", wrongConfirmed)
	fmt.Fprintf(table, "The model: %d right, %d wrong, %d unknown, %d discarded, %d unanswered.\n",
		model[right], model[wrong], model[unknown], model[discarded], model[unanswered])

	return table.Flush()
}

func (e *evaluation) path(n int, kind string) string {
	return filepath.Join(e.Dir, fmt.Sprintf("%03d.%s.txt", n+1, kind))
}

// writePrompts replays the recordings, and prints their numbers of other pages. It refuses a used directory, whose answers may
// belong to other prompts.
func (e *evaluation) writePrompts(ctx context.Context, out io.Writer) error {
	if entries, _ := os.ReadDir(e.Dir); len(entries) > 0 {
		return fmt.Errorf("%s is not empty; omit the recordings to use its prompts", e.Dir)
	}
	if err := os.MkdirAll(e.Dir, 0o750); err != nil {
		return err
	}

	var cases []testCase

	for _, recording := range e.Recordings {
		fmt.Fprintln(os.Stderr, "Replaying", recording)

		found, otherPages, err := e.replay(ctx, recording)
		if err != nil {
			return fmt.Errorf("%s: %w", recording, err)
		}

		fmt.Fprintf(out, "Repeated, late or false pages of %s: %d.\n", filepath.Base(recording), otherPages)

		cases = append(cases, found...)
	}

	for n, c := range cases {
		_, prompt, err := c.parse()
		if err != nil {
			return err
		}

		if prompt != nil {
			if err := os.WriteFile(e.path(n, "prompt"), []byte(prompt.Text), 0o644); err != nil {
				return err
			}
		}
	}

	key, err := json.Marshal(cases)
	if err != nil {
		return err
	}

	return os.WriteFile(filepath.Join(e.Dir, keyFile), key, 0o644)
}

// replay returns a case for each fault of a recording, and the number of pages that no fault needs.
func (e *evaluation) replay(ctx context.Context, recording string) (cases []testCase, otherPages int, err error) {
	var faults []fault
	if err := readJSON(filepath.Join(recording, "faults.json"), &faults); err != nil {
		return nil, 0, err
	}

	// The environment must not configure a model for the replay.
	cmd := exec.CommandContext(ctx, e.Binary, "diagnose", "-o", "json", filepath.Join(recording, "telemetry.jsonl.zst"))
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "TRIFLOW_") })
	cmd.Stderr = os.Stderr

	output, err := cmd.Output()
	if err != nil {
		return nil, 0, err
	}

	list := new(diagnosisv1.ListIncidentsResponse)
	if err := protojson.Unmarshal(output, list); err != nil {
		return nil, 0, err
	}

	messages := incidentreport.Messages(list.GetIncidents()...)

	for _, f := range faults {
		if isHarmless := len(f.Entities) == 0; isHarmless {
			continue
		}

		c := testCase{Recording: filepath.Base(recording), Fault: f}

		if first := slices.IndexFunc(messages, f.isPagedBy); first >= 0 {
			if c.Page, err = protojson.Marshal(messages[first].IncidentMessage); err != nil {
				return nil, 0, err
			}
		}

		cases = append(cases, c)
	}

	return cases, countOtherPages(messages, faults), nil
}

func countOtherPages(messages []incidentreport.Message, faults []fault) (count int) {
	needed := make([]int, len(faults))

	for i, f := range faults {
		needed[i] = min(len(f.Entities), 1) + min(len(f.SecondEntities), 1)
	}

	for _, m := range messages {
		i := slices.IndexFunc(faults, func(f fault) bool { return len(f.Entities) > 0 && f.isPagedBy(m) })

		switch {
		case i >= 0 && needed[i] > 0:
			needed[i]--
		case m.IsPage:
			count++
		}
	}

	return count
}

func (f fault) isPagedBy(m incidentreport.Message) bool {
	at := float64(m.GetTime().GetSeconds())
	return m.IsPage && f.Start <= at && at <= f.End+grace.Seconds()
}

// accepts reports whether one of some names or IDs is the faulty entity.
func (f fault) accepts(ids ...string) bool {
	for _, name := range slices.Concat(f.Entities, f.SecondEntities) {
		if slices.ContainsFunc(ids, func(id string) bool { return strings.EqualFold(entity.ServiceName(id), name) }) {
			return true
		}
	}

	return false
}

// parse returns the page and its prompt. Both are nil without a page, and the prompt also without facts.
func (c testCase) parse() (*diagnosisv1.IncidentMessage, *opinion.Prompt, error) {
	if c.Page == nil {
		return nil, nil, nil
	}

	page := new(diagnosisv1.IncidentMessage)
	if err := protojson.Unmarshal(c.Page, page); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", keyFile, err)
	}

	prompt, err := opinion.NewPrompt(opinion.AtPage(page))
	if errors.Is(err, opinion.ErrNoFacts) {
		return page, nil, nil
	}

	return page, prompt, err
}

// The grades.
const (
	noPage     = "no page"
	right      = "right"
	wrong      = "wrong"
	unknown    = "unknown"
	discarded  = "discarded"
	unanswered = "unanswered"
)

// result has the grades of Triflow's page and of the model. detail is the model's entity, or the reason for its lack.
type result struct {
	own, model, detail string
	isConfirmed        bool
}

func (e *evaluation) score(ctx context.Context, n int, c testCase) (result, error) {
	page, prompt, err := c.parse()
	if page == nil {
		return result{own: noPage}, err
	}

	r := result{own: c.Fault.grade(page.GetServiceId()), isConfirmed: page.GetVerdict() == diagnosisv1.Verdict_VERDICT_CONFIRMED}
	r.model, r.detail, err = e.gradeModel(ctx, n, c.Fault, prompt)

	return r, err
}

// gradeModel grades the stored answer of a case. If there is none, it asks the model.
func (e *evaluation) gradeModel(ctx context.Context, n int, f fault, prompt *opinion.Prompt) (grade, detail string, err error) {
	if prompt == nil {
		return unanswered, opinion.ErrNoFacts.Error(), nil
	}

	text, err := os.ReadFile(e.path(n, "answer"))

	if errors.Is(err, fs.ErrNotExist) && e.Model.IsSet() {
		fmt.Fprintln(os.Stderr, "Asking about case", n+1)

		reply, sendErr := e.Model.Send(ctx, prompt.Text)
		if sendErr != nil {
			return unanswered, sendErr.Error(), nil
		}

		text = []byte(reply.Text)
		err = os.WriteFile(e.path(n, "answer"), text, 0o644)
	}

	if errors.Is(err, fs.ErrNotExist) {
		return unanswered, "", nil
	}
	if err != nil {
		return "", "", err
	}

	answer, reason := prompt.Parse(e.Model.Name, string(text))
	if answer == nil {
		return discarded, reason.Error(), nil
	}

	return f.grade(answer.GetEntity(), answer.GetEntityIds()...), answer.GetEntity(), nil
}

// grade grades the entity with a name, which is empty if it is unknown.
func (f fault) grade(name string, aliases ...string) string {
	switch {
	case name == "":
		return unknown
	case f.accepts(name), f.accepts(aliases...):
		return right
	}

	return wrong
}

func readJSON(path string, v any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}

	return nil
}
