// Package cli runs a command line, and provides the API client, input and output that commands share.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"
)

// Exit codes.
const (
	ExitFailed = 1
	ExitUsage  = 2
)

// Run parses args into the Kong grammar, runs the selected command and returns the exit code. The
// Run method of a command may take a context.Context, a *kong.Context and standard output as an
// io.Writer.
func Run(grammar any, args []string, stdout, stderr io.Writer, options ...kong.Option) int {
	exitCode := -1
	parser, err := kong.New(grammar, append(options,
		kong.Name("triflow"), kong.DefaultEnvars("TRIFLOW"),
		kong.Writers(stdout, stderr), kong.Exit(func(code int) { exitCode = code }),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true, WrapUpperBound: 120}),
		kong.BindTo(stdout, (*io.Writer)(nil)))...)
	if err != nil {
		fmt.Fprintln(stderr, "triflow:", err)
		return ExitUsage
	}
	ctx, err := parser.Parse(args)
	if exitCode >= 0 { // --help was printed
		return exitCode
	}
	if err != nil {
		fmt.Fprintf(stderr, "triflow: %v\n", err)
		if at := new(kong.ParseError); errors.As(err, &at) {
			fmt.Fprintf(stderr, "See `triflow %s`.\n", helpArgs(at.Context))
		}
		return ExitUsage
	}
	signalCtx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(signalCtx, stop) // a second Ctrl-C exits immediately
	ctx.BindTo(signalCtx, (*context.Context)(nil))
	if err := ctx.Run(ctx); err != nil {
		fmt.Fprintln(stderr, "triflow:", escape(err.Error()))
		return ExitFailed
	}
	return 0
}

// helpArgs returns the arguments that print help for the command being parsed.
func helpArgs(ctx *kong.Context) string {
	if at := ctx.Selected(); at != nil {
		return at.Path() + " --help"
	}
	return "--help"
}
