// Package cli runs a command line, and provides the API client, input and output that commands share.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/internal/reltime"
	"github.com/triflow/triflow/pkg/config/settings"
)

// Exit codes.
const (
	ExitFailed = 1
	ExitUsage  = 2
)

// Run parses args into the Kong grammar, runs the selected command and returns the exit code. Flags
// may precede the name of their command. The Run method of a command may take a context.Context, a
// *kong.Context and standard output as an io.Writer. SIGINT, SIGTERM and SIGHUP cancel the context.
func Run(grammar any, args []string, stdout, stderr io.Writer, options ...kong.Option) int {
	ctx := context.Background()

	// Closing the terminal must delete temporary data too, unless nohup is to keep the process running.
	// It can send SIGHUP twice, so the handler remains until the end.
	if !signal.Ignored(syscall.SIGHUP) {
		var stop context.CancelFunc

		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}

	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second Ctrl-C exits immediately

	return RunContext(ctx, grammar, args, stdout, stderr, options...)
}

// RunContext is like Run, but passes runCtx to the command and handles no signals.
func RunContext(runCtx context.Context, grammar any, args []string, stdout, stderr io.Writer, options ...kong.Option) int {
	exitCode := -1
	parser, err := kong.New(grammar, append(options,
		kong.Name("triflow"), kong.DefaultEnvars("TRIFLOW"), kong.Embed(new(helpFlags)),
		kong.Writers(stdout, stderr), kong.Exit(func(code int) { exitCode = code }),
		kong.ConfigureHelp(helpOptions()), kong.Help(printShortHelp),
		settings.Units(), kong.TypeMapper(reflect.TypeFor[time.Time](), timeMapper{now: time.Now()}),
		kong.BindTo(stdout, (*io.Writer)(nil)))...)
	if err != nil {
		fmt.Fprintln(stderr, "triflow:", err)
		return ExitUsage
	}

	unsetEmptyPaths(parser.Model)

	line := splitCommand(parser.Model, args)
	ctx, err := parser.Parse(append(line.names, line.rest...))
	if exitCode >= 0 { // help was printed
		return exitCode
	}
	if err != nil {
		fmt.Fprintf(stderr, "triflow: %s\n%s\n", escape(line.explain(err)), line.helpHint())
		return ExitUsage
	}

	ctx.BindTo(runCtx, (*context.Context)(nil))

	selected := ctx.Selected()
	if selected == nil {
		selected = parser.Model.Node
	}
	if command, ok := selected.Target.Addr().Interface().(idCompleter); ok {
		err = command.CompleteID(runCtx)
	}
	if err == nil {
		err = ctx.Run(ctx)
	}
	if err != nil {
		fmt.Fprintln(stderr, "triflow:", escape(withoutStatusCode(err)))

		switch {
		case errors.Is(err, syscall.EADDRINUSE):
			fmt.Fprintln(stderr, busyPortHint(ctx, err))
		case errors.Is(err, syscall.EWOULDBLOCK): // from a file lock
			fmt.Fprintln(stderr, "Another Triflow process uses the data directory. Stop it, or set --data to another directory.")
		case errors.Is(err, errCannotConnect):
			fmt.Fprintln(stderr, "Start a server with `triflow all`, or set --server or TRIFLOW_SERVER to the URL of a running one.")
		case connect.CodeOf(err) == connect.CodeUnauthenticated:
			fmt.Fprintln(stderr, "Set --token-file or TRIFLOW_TOKEN_FILE to a file that contains a valid token.")
		case connect.CodeOf(err) == connect.CodeUnimplemented || strings.Contains(err.Error(), "malformed HTTP response"):
			fmt.Fprintln(stderr, "Check that --server is the URL of the gateway (port 8080 by default), not of an OTLP receiver.")
		case connect.CodeOf(err) == connect.CodeInvalidArgument:
			fmt.Fprintln(stderr, line.helpHint())
		}
		return ExitFailed
	}
	return 0
}

// withoutStatusCode returns the text of err without the code of an RPC error, which its message would repeat.
func withoutStatusCode(err error) string {
	if failed, ok := errors.AsType[*connect.Error](err); ok && failed.Message() != "" {
		return strings.Replace(err.Error(), failed.Error(), failed.Message(), 1)
	}
	return err.Error()
}

// unsetEmptyPaths removes the empty variables of flags that name a file. Kong would expand them to the working directory.
func unsetEmptyPaths(app *kong.Application) {
	_ = kong.Visit(app, func(node kong.Visitable, next kong.Next) error { // the visitor returns no error
		if flag, ok := node.(*kong.Flag); ok && IsPath(flag) {
			for _, name := range flag.Envs {
				if value, isSet := os.LookupEnv(name); isSet && value == "" {
					_ = os.Unsetenv(name) // fails only for an invalid name
				}
			}
		}
		return next(nil)
	})
}

// IsPath reports whether the value of a flag is the path of a file or a directory.
func IsPath(flag *kong.Flag) bool {
	return slices.Contains([]string{"path", "existingfile", "existingdir"}, flag.Tag.Type) || flag.Target.Type() == reflect.TypeFor[kong.ConfigFlag]()
}

// busyPortHint names the flags whose value has the port on which listening failed.
func busyPortHint(ctx *kong.Context, err error) string {
	const hint = "Stop the process that uses the port"

	listen := new(net.OpError)
	if !errors.As(err, &listen) {
		return hint + "."
	}

	address, ok := listen.Addr.(*net.TCPAddr)
	if !ok {
		return hint + "."
	}

	var names []string
	for _, flag := range ctx.Flags() {
		value, _ := ctx.FlagValue(flag).(string)
		if _, port, err := net.SplitHostPort(value); err == nil && port == strconv.Itoa(address.Port) {
			names = append(names, "--"+flag.Name)
		}
	}
	if len(names) == 0 {
		return hint + "."
	}
	return fmt.Sprintf("%s, or set %s to another address.", hint, strings.Join(names, " or "))
}

// timeMapper decodes absolute and relative times. All flags of a command line share one value of now.
type timeMapper struct{ now time.Time }

// Decode implements kong.Mapper.
func (m timeMapper) Decode(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("time", &text); err != nil {
		return err
	}

	t, err := reltime.Parse(text, m.now)
	if err != nil {
		return fmt.Errorf("%w, got %q", err, text)
	}
	target.Set(reflect.ValueOf(t))
	return nil
}

// commandLine is a list of arguments, split into the names that select a command and all others.
type commandLine struct {
	command     *kong.Node
	names, rest []string
	// positional is the first argument in rest that is neither a flag nor its value.
	positional string
}

// splitCommand finds the command that args name. Unlike Kong, it continues after an invalid flag.
func splitCommand(app *kong.Application, args []string) commandLine {
	isBool := make(map[string]bool)
	_ = kong.Visit(app, func(node kong.Visitable, next kong.Next) error { // the visitor returns no error
		if flag, ok := node.(*kong.Flag); ok && flag.IsBool() {
			isBool["--"+flag.Name] = true
			isBool["-"+string(flag.Short)] = true
		}
		return next(nil)
	})

	line := commandLine{command: app.Node}
	isValue := false
	for i, arg := range args {
		commands := line.command.Children
		if line.command == app.Node {
			commands = TopLevelCommands(app)
		}

		switch child := findCommand(commands, arg); {
		case arg != "--" && arg != "-" && strings.HasPrefix(arg, "-"):
			// A short flag can include its value, as in -ojson.
			isShortWithValue := arg[1] != '-' && len(arg) > 2
			includesValue := isShortWithValue || strings.Contains(arg, "=")
			isValue = !isBool[arg] && !includesValue
			line.rest = append(line.rest, arg)
		case isValue:
			line.rest = append(line.rest, arg)
			isValue = false
		case child != nil && child.Parent == line.command:
			line.command = child
			line.names = append(line.names, arg)
		case child != nil && child != child.Parent.DefaultCmd: // a shortcut
			line.command = child
			line.names = append(line.names, child.Parent.Name, arg)
		default:
			line.rest = append(line.rest, args[i:]...)
			line.positional = arg
			return line
		}
	}
	return line
}

// TopLevelCommands returns the children of the root, followed by those of the commands with the tag
// "shortcuts". The name of such a command can be omitted: "gateway" is short for "serve gateway".
func TopLevelCommands(app *kong.Application) []*kong.Node {
	commands := slices.Clone(app.Children)
	for _, child := range app.Children {
		if child.Tag.Has("shortcuts") {
			commands = append(commands, child.Children...)
		}
	}
	return commands
}

// findCommand returns the first command with a name, or nil.
func findCommand(commands []*kong.Node, name string) *kong.Node {
	for _, command := range commands {
		if command.Name == name {
			return command
		}
	}
	return nil
}

// explain returns the message for a usage error. Kong reports a misspelled subcommand as an
// unexpected argument of the default subcommand.
func (l commandLine) explain(err error) string {
	if arg, ok := strings.CutPrefix(err.Error(), "unexpected argument "); ok && l.mayBeSecret(arg) {
		return "unexpected argument " + settings.Redacted + " (redacted); separate the values of a flag with commas, and quote values that contain spaces"
	}
	if l.command.DefaultCmd == nil || err.Error() != "unexpected argument "+l.positional {
		return err.Error()
	}
	var names []string
	for _, child := range l.command.Children {
		if !child.Hidden {
			names = append(names, child.Name)
		}
	}
	return fmt.Sprintf("unknown command %q, expected one of %s", l.positional, strings.Join(names, ", "))
}

// mayBeSecret reports whether an unexpected argument may be a URL with a credential, or part of the
// value of a secret flag.
func (l commandLine) mayBeSecret(arg string) bool {
	return strings.Contains(arg, "://") || strings.Contains(arg, "@") || slices.ContainsFunc(l.rest, func(s string) bool {
		name, _, _ := strings.Cut(s, "=")
		return strings.HasPrefix(name, "--") && strings.HasSuffix(name, "-secret")
	})
}

func (l commandLine) helpHint() string {
	flag := "--help"
	if primaryFlags(l.command) != nil {
		flag = "--help-all"
	}
	return fmt.Sprintf("See `%s %s`.", l.command.FullPath(), flag)
}
