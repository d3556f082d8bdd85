package cli

import (
	"fmt"
	"slices"

	"github.com/alecthomas/kong"
)

// ShortHelper is implemented by commands that have too many flags to list in --help.
type ShortHelper interface {
	// PrimaryFlags returns the names of the flags that --help lists. --help-all lists all flags.
	PrimaryFlags() []string
}

// primaryFlags returns nil if the help of a command lists all flags. A hidden default subcommand
// has no primary flags.
func primaryFlags(command *kong.Node) []string {
	if command.DefaultCmd != nil {
		command = command.DefaultCmd
	}

	h, ok := command.Target.Interface().(ShortHelper)
	if !ok {
		return nil
	}
	if command.Hidden {
		return []string{}
	}
	return h.PrimaryFlags()
}

type helpFlags struct {
	HelpAll helpAllFlag `env:"-" help:"Show help with all flags."`
}

type helpAllFlag bool

// IgnoreDefault implements kong.IgnoreDefault, so that the flag does not select a default subcommand.
func (helpAllFlag) IgnoreDefault() {}

// BeforeReset is a Kong hook that prints the help and exits.
func (helpAllFlag) BeforeReset(ctx *kong.Context) error {
	prepareHelp(ctx)
	if err := kong.DefaultHelpPrinter(helpOptions(), ctx); err != nil {
		return err
	}
	ctx.Exit(0)
	return nil
}

func helpOptions() kong.HelpOptions {
	return kong.HelpOptions{Compact: true, NoExpandSubcommands: true, WrapUpperBound: 120, ValueFormatter: kong.DefaultHelpValueFormatter}
}

// prepareHelp adjusts the model for printing, after which no command runs. It returns the selected
// command.
func prepareHelp(ctx *kong.Context) *kong.Node {
	command := ctx.Selected()
	if command == nil {
		command = ctx.Model.Node
	}

	for node := command; node != nil; node = node.Parent {
		node.Group = nil // subcommands would inherit its title
	}

	if command.DefaultCmd != nil {
		command.Flags = slices.Concat(command.Flags, command.DefaultCmd.Flags)
	}

	for _, flag := range ctx.Model.Flags {
		if flag.Name == "help-all" {
			flag.Hidden = primaryFlags(command) == nil
		}
	}
	return command
}

// printShortHelp is the kong.HelpPrinter for --help.
func printShortHelp(options kong.HelpOptions, ctx *kong.Context) error {
	command := prepareHelp(ctx)
	primary := primaryFlags(command)
	if primary == nil {
		return kong.DefaultHelpPrinter(options, ctx)
	}

	omitted := 0
	for _, flag := range command.Flags {
		if !flag.Hidden && !slices.Contains(primary, flag.Name) {
			flag.Hidden = true
			omitted++
		}

		flag.Group = nil
	}

	options.ValueFormatter = func(v *kong.Value) string { return v.Help }
	if err := kong.DefaultHelpPrinter(options, ctx); err != nil {
		return err
	}

	_, err := fmt.Fprintf(ctx.Stdout, "\nRun \"%s --help-all\" for %d more flags.\n"+
		"Every flag is also an environment variable: --log-level is TRIFLOW_LOG_LEVEL.\n", command.FullPath(), omitted)
	return err
}
