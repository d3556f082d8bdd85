// Package diagnosecmd implements the diagnose and diff commands, which work on a server, on backends or on files.
package diagnosecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/backend"
	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/incidentcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/offline"
	"github.com/triflow/triflow/gateway/web"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/opinion/chat"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
	"github.com/triflow/triflow/services/diagnosis"
)

// RunServices calls use with services that run in this process, on temporary storage. The program binds an
// implementation, which Kong passes to the commands.
type RunServices func(ctx context.Context, cfg diagnosis.Config, stderr io.Writer, use func(context.Context, offline.Services) error) error

// diagnoseRange is unexported so that Kong does not validate it when embedded. With files, an invalid
// TRIFLOW_SERVER is irrelevant.
type diagnoseRange = incidentcmd.DiagnoseRange

// Diagnose finds incidents and their causes in files, in backends or on a server.
type Diagnose struct {
	diagnoseRange
	backendFlags
	Show      *int             `env:"-" placeholder:"N" help:"Print the cause and the facts of this row of the list of incidents."`
	Open      bool             `env:"-" help:"Show the result for files or a backend in the web UI, until Ctrl-C."`
	Prompt    bool             `env:"-" help:"Print the text that a language model would be sent about each page, and send nothing."`
	Paths     []string         `arg:"" optional:"" name:"path" help:"OTLP files (JSON, JSON lines or protobuf), JSON exports of the backends, directories of them, or one evidence bundle. Files may use gzip or zstd."`
	Diagnosis diagnosis.Config `embed:"" prefix:"diagnosis-"`

	RulesFile string `name:"diagnosis-rules-file" placeholder:"FILE" help:"Rules for importance and teams, as for 'triflow rules apply'."`
	PagesDir  string `name:"diagnosis-pages-dir" hidden:"" env:"-" type:"existingdir" help:"Write the bundle of each page to this directory, for 'make fit'."`
}

// AfterApply is a Kong hook. A server gets its rules through the API, so only this command has these flags.
func (c *Diagnose) AfterApply() error {
	c.Diagnosis.RulesFile = c.RulesFile
	c.Diagnosis.PagesDir = c.PagesDir

	return nil
}

// Help returns the long help text.
func (*Diagnose) Help() string {
	return `By default, the server explains the time range, whether or not it has an incident.

With files, no server is needed. The command lists the incidents that involve --service, and when they would have paged. --show prints the facts of one, and --all everything about each. With --start or --end, it explains that time range instead.

With a backend, it reads from --start to --end and a baseline before, and prints the incidents of that range. --token-file, --tenant and --ca-file then apply to the backend, and count only on the command line.`
}

// explicitFlags returns the names of the flags on the command line.
func explicitFlags(k *kong.Context) map[string]bool {
	names := map[string]bool{}
	for _, p := range k.Path {
		if p.Flag != nil && !p.Resolved {
			names[p.Flag.Name] = true
		}
	}
	return names
}

// Validate rejects the flags that would be ignored. It allows them in the environment and the
// configuration file, which other commands share.
func (c *Diagnose) Validate(k *kong.Context) error {
	explicit := explicitFlags(k)
	endpoints := c.selected(explicit)
	hasFiles := len(c.Paths) > 0
	usesServer := !hasFiles && len(endpoints) == 0
	remoteFlags := []string{"server", "token-file", "tenant", "ca-file", "jaeger", "tempo", "clickhouse", "prometheus"}

	for _, name := range slices.Sorted(maps.Keys(explicit)) {
		if hasFiles && slices.Contains(remoteFlags, name) {
			return fmt.Errorf("--%s cannot be combined with files", name)
		}

		configuresService := strings.HasPrefix(name, "diagnosis-") && !strings.HasPrefix(name, "diagnosis-model-")
		if usesServer && (name == "open" || name == "show" || configuresService) {
			return fmt.Errorf("--%s requires files or a backend", name)
		}
	}

	if c.Open && !web.IsEmbedded() {
		return fmt.Errorf("--open is not available. %s", web.MissingMessage)
	}
	if err := cmp.Or(checkPromptFormat(c.Prompt, c.OutputFlags), c.checkTextFlags()); err != nil {
		return err
	}

	switch {
	case hasFiles:
		return nil
	case usesServer:
		return c.ClientFlags.Validate()
	case explicit["server"]:
		return errors.New("--server cannot be combined with a backend")
	case len(endpoints) > 1 && endpoints[1].Kind != backend.Prometheus:
		return errors.New("only one of --jaeger, --tempo and --clickhouse may be set")
	}

	_, err := backendRange(c.Start, c.End, time.Now())
	return err
}

// checkTextFlags validates the flags that select parts of the text.
func (c *Diagnose) checkTextFlags() error {
	switch {
	case c.JSON() && (c.Show != nil || c.All):
		return errors.New("--show and --all cannot be combined with -o json, which has everything")
	case c.Show == nil:
		return nil
	case *c.Show < 1:
		return fmt.Errorf("--show must be at least 1, got %d", *c.Show)
	case len(c.Paths) > 0 && c.hasRange():
		return errors.New("--show cannot be combined with files and a time range, which has no list of incidents")
	}

	return nil
}

// Run prints the result to standard output and warnings to standard error.
func (c *Diagnose) Run(ctx context.Context, k *kong.Context, out io.Writer, runServices RunServices) error {
	explicit := explicitFlags(k)
	printer := incidentcmd.Printer{OutputFlags: c.OutputFlags, Model: c.Diagnosis.Model, OnlyPrompts: c.Prompt}

	if len(c.Paths) == 0 && len(c.selected(explicit)) == 0 {
		printer.Server = &c.ClientFlags

		result, err := c.Diagnose(ctx, c.ClientFlags.Diagnosis(), c.Assembly(), printer)
		if err != nil {
			return err
		}

		return printer.Print(ctx, out, result)
	}

	progress := offline.NewProgress(k.Stderr)

	in, err := c.readInput(ctx, explicit, progress)
	if err != nil {
		return err
	}
	defer in.Close()

	cli.Warn(k.Stderr, in.Warnings...)
	if in.Bundle != nil {
		result, err := c.analyzeBundle(in.Bundle)
		if err != nil {
			return fmt.Errorf("%s: %w", in.BundlePath, err)
		}

		return printer.Print(ctx, out, result)
	}

	// Print after the cleanup, because a write to a closed pipe terminates the process.
	var (
		result incidentcmd.Result
		notes  bytes.Buffer
	)

	printResult := func() (err error) {
		if result.Message != nil {
			err = printer.Print(ctx, out, result)
		}

		result = incidentcmd.Result{}
		_, _ = notes.WriteTo(k.Stderr)

		return err
	}

	err = runServices(ctx, c.Diagnosis, k.Stderr, func(ctx context.Context, services offline.Services) error {
		client := services.Client

		warnings, err := offline.Send(ctx, services, in, progress)
		if err != nil {
			return err
		}
		cli.Warn(k.Stderr, warnings...)

		if err := offline.Analyze(ctx, services, progress); err != nil {
			return err
		}

		incidents, err := offline.Incidents(ctx, diagnosisv1connect.NewDiagnosisServiceClient(client, offline.GatewayURL))
		if err != nil {
			return err
		}
		if result, err = c.analyzeStored(ctx, printer, &notes, client, incidents, in); err != nil {
			return err
		}

		limitations := offline.Limitations{Warnings: slices.Concat(in.Warnings, warnings), UnreadSignals: in.UnreadSignals()}
		if len(limitations.UnreadSignals) > 0 {
			limitations.Warnings = append(limitations.Warnings, unreadWarning(limitations.UnreadSignals))
		}

		if warning := in.SamplingWarning(c.faults(incidents, in.Extent())); warning != "" {
			cli.Warn(&notes, warning)
			limitations.Warnings = append(limitations.Warnings, warning)
		}
		if !c.Open {
			return nil
		}

		printer.Model = chat.Config{} // the web UI asks it on request

		signal.Ignore(syscall.SIGPIPE) // the cleanup is still to come
		if err := printResult(); err != nil {
			return err
		}

		return offline.OpenUI(ctx, client, offline.ResultPage(c.matching(incidents), in.Extent()), limitations, k.Stderr)
	})
	return errors.Join(err, printResult())
}

func (c *Diagnose) readInput(ctx context.Context, explicit map[string]bool, progress *offline.Progress) (*offline.Input, error) {
	if len(c.Paths) > 0 {
		return offline.Read(ctx, c.Paths, progress)
	}

	endpoints := c.selected(explicit)
	if err := addCredentials(endpoints, c.ClientFlags, explicit); err != nil {
		return nil, err
	}

	r, err := backendRange(c.Start, c.End, time.Now())
	if err != nil {
		return nil, err
	}

	c.Start, c.End = r.Start, r.End
	return offline.Fetch(ctx, endpoints, r, progress)
}

// matching returns the incidents that involve --service and overlap the time range.
func (c *Diagnose) matching(all []*diagnosisv1.Incident) (incidents []*diagnosisv1.Incident) {
	matchesService := func(id string) bool { return entity.MatchService(c.Service, id) }

	for _, i := range all {
		isEarlier := i.GetEndTime() != nil && i.GetEndTime().AsTime().Before(c.Start)
		isLater := !c.End.IsZero() && !i.GetStartTime().AsTime().Before(c.End)
		if !isEarlier && !isLater && slices.ContainsFunc(i.GetServiceIds(), matchesService) {
			incidents = append(incidents, i)
		}
	}
	return incidents
}

// faults returns the time ranges of the matching incidents, and the one that the user named.
func (c *Diagnose) faults(all []*diagnosisv1.Incident, data backend.Range) (ranges []backend.Range) {
	for _, i := range c.matching(all) {
		ranges = append(ranges, backend.Range{Start: i.GetStartTime().AsTime(), End: i.GetLastTime().AsTime()})
	}
	if !c.Start.IsZero() {
		ranges = append(ranges, backend.Range{Start: c.Start, End: cmp.Or(c.End, data.End)})
	}
	return ranges
}

func (c *Diagnose) hasRange() bool { return !c.Start.IsZero() || !c.End.IsZero() }

func (c *Diagnose) analyzeBundle(bundle []byte) (incidentcmd.Result, error) {
	if c.Open {
		return incidentcmd.Result{}, errors.New("--open cannot be combined with a bundle, which has no raw telemetry")
	}

	if c.hasRange() {
		resp, err := diagnosis.DiagnoseBundle(c.Diagnosis, bundle, c.Request())
		if err != nil {
			return incidentcmd.Result{}, err
		}

		return incidentcmd.Result{Message: resp, Text: c.FormatDiagnosis(resp), Subjects: []*diagnosisv1.Incident{resp.GetDiagnosis()}}, nil
	}

	incidents, err := diagnosis.AnalyzeBundle(c.Diagnosis, bundle)
	if err != nil {
		return incidentcmd.Result{}, err
	}

	// The subjects will say if the bundle has no facts.
	result, err := c.describeIncidents(incidents, "", offline.Caveats{})
	if c.Show == nil {
		result.Subjects = c.matching(incidents)
	}

	return result, err
}

func (c *Diagnose) analyzeStored(
	ctx context.Context, printer incidentcmd.Printer, stderr io.Writer, httpClient *http.Client, incidents []*diagnosisv1.Incident, in *offline.Input,
) (incidentcmd.Result, error) {
	unread := in.UnreadSignals()
	if len(unread) > 0 {
		cli.Warn(stderr, unreadWarning(unread))
	}

	client := diagnosisv1connect.NewDiagnosisServiceClient(httpClient, offline.GatewayURL)
	hasFiles := len(c.Paths) > 0
	if hasFiles && c.hasRange() {
		return c.Diagnose(ctx, client, assemblyv1connect.NewAssemblyServiceClient(httpClient, offline.GatewayURL), printer, unread...)
	}

	caveats, err := offline.FindCaveats(ctx, httpClient, c.Service, incidents)
	if err != nil {
		return incidentcmd.Result{}, err
	}

	// The rule for a missing signal has the name of the signal.
	caveats.Gaps = caveats.Gaps.Without(unread)
	if c.JSON() {
		cli.Warn(stderr, append(caveats.Warnings(), c.gapWarnings(caveats.Gaps)...)...)
	}
	if hasFiles || c.JSON() || c.Show != nil || len(c.matching(incidents)) > 0 {
		return c.describeIncidents(incidents, in.Contents(), caveats)
	}

	// A fault may be too small for an incident and still have a clear cause.
	resp, err := c.RequestDiagnosis(ctx, client, printer)
	if err != nil {
		return incidentcmd.Result{}, err
	}

	outcome := cmp.Or(caveats.Text(), incidentcmd.FormatIncidents(nil))
	comparison := "The range compared with the time before --start:\n" + c.FormatDiagnosis(resp)
	text := cli.Join("\n", outcome, comparison, c.FormatGaps(caveats.Gaps))

	return incidentcmd.Result{Message: resp, Text: text, Subjects: []*diagnosisv1.Incident{resp.GetDiagnosis()}}, nil
}
