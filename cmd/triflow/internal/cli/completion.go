package cli

import (
	"embed"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

//go:embed completion.bash completion.zsh completion.fish
var completionScripts embed.FS

// Completion prints a shell completion script.
type Completion struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Shell: ${enum}."`
}

// Help returns the long help text.
func (Completion) Help() string {
	return `To enable completion, add the line for your shell to its startup file:

	source <(triflow completion bash)  # ~/.bashrc
	source <(triflow completion zsh)   # ~/.zshrc, after compinit
	triflow completion fish | source   # ~/.config/fish/config.fish`
}

// Run prints the script.
func (c Completion) Run(out io.Writer) error {
	script, err := completionScripts.ReadFile("completion." + c.Shell)
	if err != nil {
		return err
	}

	_, err = out.Write(script)
	return err
}

// Complete is the command that the completion scripts call as "triflow __complete -- WORD...".
type Complete struct {
	Words []string `arg:"" optional:"" help:"Arguments up to the cursor. The last one is incomplete and may be empty."`
}

// Run prints the candidates for the last word, each on a line with a tab and its description. If
// there are none, the scripts complete file names.
func (c Complete) Run(k *kong.Context, out io.Writer) error {
	if len(c.Words) == 0 {
		return nil
	}

	before, word := c.Words[:len(c.Words)-1], c.Words[len(c.Words)-1]
	var b strings.Builder
	for _, candidate := range candidates(splitCommand(k.Model, before), word) {
		if strings.HasPrefix(candidate.text, word) {
			summary, _, _ := strings.Cut(candidate.help, ". ")
			fmt.Fprintf(&b, "%s\t%s\n", candidate.text, strings.TrimSuffix(summary, "."))
		}
	}

	_, err := io.WriteString(out, b.String())
	return err
}

type candidate struct{ text, help string }

// candidates returns the arguments that can follow line and are of the same kind as word.
func candidates(line commandLine, word string) (all []candidate) {
	command := line.command
	if command.DefaultCmd != nil {
		command = command.DefaultCmd
	}

	flags := slices.Concat(command.AllFlags(true)...)
	previous := ""
	if n := len(line.rest); n > 0 {
		previous = line.rest[n-1]
	}

	for _, flag := range flags {
		name := "--" + flag.Name
		switch {
		case strings.HasPrefix(word, name+"="):
			return enumCandidates(name+"=", flag.Value)
		case !flag.IsBool() && (previous == name || previous == "-"+string(flag.Short)):
			return enumCandidates("", flag.Value)
		case strings.HasPrefix(word, "-"):
			all = append(all, candidate{name, flag.Help})
		}
	}
	if strings.HasPrefix(word, "-") || line.positional != "" {
		return all
	}

	for _, child := range line.command.Children {
		if !child.Hidden {
			all = append(all, candidate{child.Name, child.Help})
		}
	}
	if len(command.Positional) > 0 {
		all = append(all, enumCandidates("", command.Positional[0])...)
	}
	return all
}

func enumCandidates(prefix string, v *kong.Value) (all []candidate) {
	if v.Enum == "" {
		return nil
	}

	for _, value := range v.EnumSlice() {
		all = append(all, candidate{text: prefix + value})
	}
	return all
}
