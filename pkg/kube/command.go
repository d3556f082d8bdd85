package kube

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Command is a list of commands for a POSIX shell. Each runs only if those before it have succeeded.
type Command []string

// String returns c as one line. It returns "" if c has a character that a terminal does not show.
func (c Command) String() string {
	line := strings.Join(c, " && ")

	if strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return ""
	}
	return line
}

// RevertCommand returns the kubectl commands that undo e, and the paths that they leave as they are. It returns nil if
// the report does not suffice for a command. The revert of a large file, or of a file with credentials, also needs jq.
func (e Edit) RevertCommand() (c Command, omitted []string) {
	r := e.Revert
	if r == nil || e.Operation != Updated && !IsReplaceable(e.Object.Kind) {
		return nil, nil
	}

	switch {
	case e.Operation == Updated:
		return e.patchCommand()
	case e.Operation == Created && !e.ReplacesObject():
		// A user may have deleted the object already, and a restart that follows must still run.
		return Command{"kubectl delete " + e.reference() + " --ignore-not-found"}, nil
	case r.Manifest == nil:
		return nil, nil
	case e.Operation == Deleted:
		return Command{"printf %s " + quoteJSON(r.Manifest) + " | kubectl create" + namespaceFlag(e.Object) + " --filename -"}, r.Omitted
	case len(r.Omitted) > 0: // a replacement would remove these values from the current object
		return nil, r.Omitted
	}
	return Command{"printf %s " + quoteJSON(r.Manifest) + " | kubectl replace" + namespaceFlag(e.Object) + " --force --filename -"}, nil
}

func (e Edit) patchCommand() (c Command, omitted []string) {
	if e.Revert.Patch != nil {
		subresource := ""
		if e.IsResize() {
			subresource = " --subresource resize"
		}

		c = append(c, "kubectl patch "+e.reference()+subresource+" --type json --patch "+quoteJSON(e.Revert.Patch))
	}

	for _, path := range e.Revert.Omitted {
		if filter := e.lineFilter(path); filter != "" {
			c = append(c, fmt.Sprintf("kubectl get %s --output json | jq %s | kubectl replace --filename -", e.reference(), quote(filter)))
		} else {
			omitted = append(omitted, path)
		}
	}

	// The cluster keeps the previous template, with its credentials.
	if isIncomplete := c == nil || omitted != nil; isIncomplete && HasRollouts(e.Object.Kind) && e.ChangesTemplate() {
		return Command{"kubectl rollout undo " + e.reference()}, nil
	}
	return c, omitted
}

// IsResize reports whether e has changed the resources of a running pod.
func (e Edit) IsResize() bool {
	return e.Object.Kind == "Pod" && slices.ContainsFunc(e.Fields, func(f FieldChange) bool { return strings.Contains(f.Path, "].resources.") })
}

// lineFilter returns a jq filter that undoes the changes of lines in the file at a path. The filter fails unless the file
// has the reported lines. It returns "" if those changes are not all known.
func (e Edit) lineFilter(path string) string {
	var changes []FieldChange

	for _, f := range e.Fields {
		if f.Path == path {
			changes = append(changes, f)
		}
	}

	isUnknown := func(f FieldChange) bool { return f.Redacted || f.Line <= 0 }
	if len(changes) == 0 || e.Omitted > 0 || slices.ContainsFunc(changes, isUnknown) {
		return ""
	}

	// The later lines come first, which keeps the numbers of the others valid.
	slices.SortFunc(changes, func(a, b FieldChange) int { return cmp.Compare(b.Line, a.Line) })

	steps := []string{`[scan("[^\n]*\n|[^\n]+")]`}

	for _, f := range changes {
		after := slices.AppendSeq([]string{}, strings.Lines(f.After))
		lines := fmt.Sprintf(".[%d:%d]", f.Line-1, f.Line-1+len(after))

		steps = append(steps, fmt.Sprintf(`if %s == %s then %[1]s = [%[3]s] else error("line %d was edited again") end`, lines, encode(after), encode(f.Before), f.Line))
	}
	return fmt.Sprintf(".data[%s] |= (%s | add)", encode(strings.TrimPrefix(path, "data.")), strings.Join(steps, " | "))
}

// reference returns the arguments of kubectl that select the object of e, which has a Revert.
func (e Edit) reference() string {
	resource := strings.ToLower(e.Object.Kind)

	// Several groups can define a custom resource with one name.
	if group, _, _ := strings.Cut(e.Revert.APIVersion, "/"); strings.Contains(group, ".") && !strings.HasSuffix(group, ".k8s.io") {
		resource += "." + group
	}
	return quote(resource+"/"+e.Object.Name) + namespaceFlag(e.Object)
}

// RestartCommand returns the command that replaces the pods of a workload, or nil if its kind has no rollouts.
func RestartCommand(workload Object) Command {
	if !HasRollouts(workload.Kind) {
		return nil
	}
	return Command{"kubectl rollout restart " + quote(strings.ToLower(workload.Kind)+"/"+workload.Name) + namespaceFlag(workload)}
}

// DeletePodsCommand returns the command that deletes some pods of a workload, or nil if there are none.
func DeletePodsCommand(workload Object, pods []string) Command {
	if len(pods) == 0 {
		return nil
	}

	line := "kubectl delete"
	for _, name := range pods {
		line += " " + quote("pod/"+name)
	}
	return Command{line + namespaceFlag(workload) + " --ignore-not-found"}
}

func namespaceFlag(o Object) string {
	if o.Namespace == "" {
		return ""
	}
	return " --namespace " + quote(o.Namespace)
}

var plainWord = regexp.MustCompile(`^[\w./:-]+$`)

// quote returns s as one word of a shell.
func quote(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// quoteJSON returns valid JSON as one word without line breaks.
func quoteJSON(data json.RawMessage) string { return quote(encode(data)) }

// encode returns the compact JSON of a value whose type can always be encoded.
func encode(value any) string {
	var out bytes.Buffer

	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value)

	return strings.TrimSpace(out.String())
}
