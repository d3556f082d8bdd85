package change

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
)

const (
	// minSpans is the number of sampled spans that show a pattern, and minControls the number that show its absence.
	minSpans, minControls = 3, 10
	// timerDelay is the time by which a call may outlast its timeout on a busy host, in addition to a quarter of it.
	timerDelay = 5 * time.Millisecond
)

const quotedSetting = "The error quotes the changed setting."

// sample has the sampled spans of an entity.
type sample struct {
	// earlier has the spans without an error from before the fault.
	earlier []*evidence.Span
	// failed has the spans during the fault that failed or were rejected, and succeeded the others.
	failed, succeeded []*evidence.Span
	// isAnswered has the calls whose callee has a span.
	isAnswered map[*evidence.Span]bool
}

func (a *analysis) sampleOf(id string) *sample {
	if known := a.samples[id]; known != nil {
		return known
	}

	out := &sample{isAnswered: map[*evidence.Span]bool{}}
	a.samples[id] = out

	for _, t := range a.snapshot.Traces {
		for i := range t.Spans {
			s := &t.Spans[i]
			hasError := s.Failed || s.Error != ""

			if s.Entity != id && s.Parent >= 0 && t.Spans[s.Parent].Entity == id {
				out.isAnswered[&t.Spans[s.Parent]] = true
			}

			switch {
			case s.Entity != id, t.Start > a.diagnosis.Window.Fault.End:
			case t.Start >= a.onset && hasError:
				out.failed = append(out.failed, s)
			case t.Start >= a.onset:
				out.succeeded = append(out.succeeded, s)
			case !hasError && a.onset.Sub(t.Start) > evidence.Resolution:
				out.earlier = append(out.earlier, s)
			}
		}
	}
	return out
}

// traceOf returns a statement of the sign that the new value of a field has left in errors or failed spans, or "".
func (a *analysis) traceOf(e *evidence.Edit, f kube.FieldChange, t timing) string {
	if effectOf(e.Edit, f) < indirect {
		return ""
	}

	spans, value := a.sampleOf(e.Entity), newValue(f)

	if !spans.absolves(value) {
		if isQuoted(f, a.errors) {
			return quotedSetting
		}

		calls, failed := count(spans.failed, isCall), count(spans.failed, value.isIn)
		if failed >= minSpans && 2*failed >= calls {
			return fmt.Sprintf("%d of %d sampled calls that failed have the new value.", failed, calls)
		}
	}

	if t.isLate {
		return ""
	}

	for _, timeout := range timeoutsIn(f) {
		if statement := spans.endAt(timeout); statement != "" {
			return statement
		}
	}
	return ""
}

// absolves reports whether a new value is only the address of something that fails. Calls with it then succeed, or
// reach the same service and path as before.
func (s *sample) absolves(v value) bool {
	const minSuccessShare = 0.05

	failed, succeeded := count(s.failed, v.isIn), count(s.succeeded, v.isIn)
	worksNow := succeeded >= minSpans && float64(succeeded) > minSuccessShare*float64(failed)

	if worksNow || count(s.earlier, v.isIn) >= minControls {
		return true
	}

	wasReached := map[string]bool{}
	for _, span := range s.earlier {
		if !v.isIn(span) {
			wasReached[destinationOf(span)] = true
		}
	}

	unchanged := count(s.failed, func(span *evidence.Span) bool {
		return v.isIn(span) && s.isAnswered[span] && wasReached[destinationOf(span)]
	})
	return 2*unchanged > failed
}

// destinationOf returns the callee and the path of a call, without the address.
func destinationOf(s *evidence.Span) string {
	_, address, _ := strings.Cut(s.URL, "://")
	_, path, _ := strings.Cut(address, "/")
	return s.Peer + " " + path
}

func count(spans []*evidence.Span, matches func(*evidence.Span) bool) (n int) {
	for _, s := range spans {
		if matches(s) {
			n++
		}
	}
	return n
}

func isCall(s *evidence.Span) bool { return s.Peer != "" || s.URL != "" }

// token matches a word, a number or a label of a host name.
var token = regexp.MustCompile(`[A-Za-z0-9][\w-]*`)

func tokensOf(text string) map[string]bool {
	tokens := map[string]bool{}
	for _, t := range token.FindAllString(text, -1) {
		tokens[t] = true
	}

	delete(tokens, kube.Mask)
	return tokens
}

// value tells the new value of a field from the old one.
type value struct {
	// required has the tokens that only the new value has or, if there are none, all of its tokens.
	required []string
	removed  []string
	// matches has the result of isIn for each description of a call.
	matches map[[3]string]bool
}

func newValue(f kube.FieldChange) value {
	v := value{matches: map[[3]string]bool{}}
	before, after := tokensOf(f.Before), tokensOf(f.After)

	for t := range after {
		if !before[t] {
			v.required = append(v.required, t)
		}
	}

	if len(v.required) > 0 {
		return v
	}

	// The value has only lost a part, such as the prefix of a path.
	for t := range before {
		if !after[t] {
			v.removed = append(v.removed, t)
		}
	}

	if _, address, isURL := strings.Cut(f.After, "://"); isURL && len(v.removed) > 0 {
		v.required = token.FindAllString(address, -1)
	}
	return v
}

// isIn reports whether the URL, the peer or the statement of a call has the new value.
func (v value) isIn(s *evidence.Span) bool {
	if len(v.required) == 0 || !isCall(s) {
		return false
	}

	key := [3]string{s.URL, s.Peer, s.Query}
	if _, isKnown := v.matches[key]; !isKnown {
		tokens := tokensOf(s.URL + " " + entity.ServiceName(s.Peer) + " " + s.Query)

		lacksRequired := slices.ContainsFunc(v.required, func(t string) bool { return !tokens[t] })
		v.matches[key] = !lacksRequired && !slices.ContainsFunc(v.removed, func(t string) bool { return tokens[t] })
	}
	return v.matches[key]
}

var (
	// quantity matches a number with an optional unit of time, also in the form of ISO 8601.
	quantity    = regexp.MustCompile(`(?i)(?:^|[^\w.]|\bPT)(\d+(?:\.\d+)?) ?(ms|s|m)?\b`)
	timeoutName = regexp.MustCompile(`(?i)time.?out|deadline|max.?wait|time.?limit`)
)

// timeoutsIn returns the durations that the new value of f may denote and the old one does not. A number without a unit
// counts only in the setting of a timeout, as milliseconds and as seconds.
func timeoutsIn(f kube.FieldChange) (timeouts []time.Duration) {
	units := map[string][]time.Duration{"ms": {time.Millisecond}, "s": {time.Second}, "m": {time.Minute}}
	if timeoutName.MatchString(f.Path + " " + f.After) {
		units[""] = []time.Duration{time.Millisecond, time.Second}
	}

	parse := func(text string) (durations []time.Duration) {
		for _, m := range quantity.FindAllStringSubmatch(text, -1) {
			number, _ := strconv.ParseFloat(m[1], 64) // the pattern has matched a number

			for _, unit := range units[strings.ToLower(m[2])] {
				durations = append(durations, time.Duration(number*float64(unit)))
			}
		}
		return durations
	}

	old := parse(f.Before)
	return slices.DeleteFunc(parse(f.After), func(d time.Duration) bool { return d <= 0 || slices.Contains(old, d) })
}

// endAt returns a statement if most failed spans of an operation end at a timeout that it exceeded before the fault, or
// else "". If it used to be faster, the timeout only shows another fault.
func (s *sample) endAt(timeout time.Duration) string {
	earliest, latest := timeout*9/10, timeout*5/4+timerDelay

	type operation struct {
		name string
		kind int
	}

	var operations []operation
	failed, ended := map[operation]int{}, map[operation]int{}

	for _, span := range s.failed {
		op := operation{name: span.Name, kind: span.Kind}
		if failed[op]++; failed[op] == 1 {
			operations = append(operations, op)
		}

		if earliest <= span.Duration && span.Duration <= latest && isAbandoned(span.Error) {
			ended[op]++
		}
	}

	for _, op := range operations {
		isSame := func(span *evidence.Span) bool { return span.Name == op.name && span.Kind == op.kind }
		isSlower := func(span *evidence.Span) bool { return isSame(span) && span.Duration > earliest }
		wasFaster := count(s.earlier, isSame) >= minControls && count(s.earlier, isSlower) == 0

		if ended[op] >= minSpans && 2*ended[op] > failed[op] && !wasFaster {
			return fmt.Sprintf("%d of %d sampled spans of %s that failed end at the new timeout of %s.", ended[op], failed[op], op.name, timeout)
		}
	}
	return ""
}

// isAbandoned reports whether an error may be that of a client or a server that has stopped waiting.
func isAbandoned(text string) bool {
	return fact.IsUnprocessed(text) && !fact.IsUndelivered(text)
}

var refusedStatus = wordmatch.MustCompile(`(?i)unauthori[sz]ed|unauthenticated|forbidden`)

// isDenied reports whether credentials are refused in most failed calls of an entity, or in those to it.
func (a *analysis) isDenied(id string) bool {
	isRefusal := func(text string) bool {
		return fact.IsDenied(text) || refusedStatus.MatchString(text) || fact.HasStatusCode(text, "401", "403")
	}
	if id == a.cause.Entity && isRefusal(a.cause.ErrorText) {
		return true
	}

	for _, client := range append([]string{id}, a.cause.Path...) {
		failed := a.sampleOf(client).failed

		refused := count(failed, func(s *evidence.Span) bool {
			return isCall(s) && (client == id || s.Peer == id) && (s.Denied || isRefusal(s.Error))
		})
		if refused >= minSpans && 2*refused > count(failed, isCall) {
			return true
		}
	}
	return false
}

// word matches the names, hosts and long numbers in a value. Short ones occur in errors by chance.
var word = regexp.MustCompile(`[A-Za-z][\w.-]{2,}\w|\d{4,}`)

// isQuoted reports whether an error names the setting of f, or a word that only its new value has.
func isQuoted(f kube.FieldChange, errorText string) bool {
	const minNameBytes = 6

	name := strings.TrimPrefix(strings.Trim(strings.TrimPrefix(shortPath(f.Path), "env"), "[]"), "data.")
	if len(name) >= minNameBytes && strings.ContainsAny(name, "_.-") && wordmatch.ContainsName(errorText, name) {
		return true
	}

	if namesSetting(f, errorText) {
		return true
	}

	inError := word.FindAllString(errorText, -1)
	for _, w := range word.FindAllString(withoutComments(f.After), -1) {
		if w == kube.Mask || strings.Contains(withoutComments(f.Before), w) || !slices.Contains(inError, w) {
			continue
		}

		// A plain word, such as "error", may also be a part of the message.
		isPlain := !strings.ContainsAny(w, "0123456789_.-")
		if !isPlain || strings.Contains(errorText, `"`+w+`"`) || strings.Contains(errorText, "'"+w+"'") || wordmatch.ContainsName(errorText, "lookup "+w) {
			return true
		}
	}
	return false
}

// namesSetting reports whether an error quotes the first word of a changed line of a file.
func namesSetting(f kube.FieldChange, errorText string) bool {
	if f.Line == 0 {
		return false
	}

	for _, line := range changedLines(f) {
		name := word.FindString(line)

		if name != "" && (strings.Contains(errorText, `"`+name+`"`) || strings.Contains(errorText, "'"+name+"'")) {
			return true
		}
	}
	return false
}

var headerName = regexp.MustCompile(`\b[a-z]+(-[a-z]+)+\b`)

// namesHeader reports whether an error quotes the name of an HTTP header in a changed line.
func namesHeader(f kube.FieldChange, errorText string) bool {
	quoted := headerName.FindAllString(strings.ToLower(errorText), -1)

	for _, line := range changedLines(f) {
		line = strings.ToLower(line)

		for _, name := range headerName.FindAllString(line, -1) {
			isHeader := strings.HasPrefix(name, "x-") || strings.Contains(line, "header")
			if isHeader && slices.Contains(quoted, name) {
				return true
			}
		}
	}
	return false
}

// changedLines returns the lines, other than comments, that only the old or only the new value of a field has.
func changedLines(f kube.FieldChange) (lines []string) {
	before, after := withoutComments(f.Before), withoutComments(f.After)

	for line := range strings.Lines(before + after) {
		if !strings.Contains(before, line) || !strings.Contains(after, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

var commentLine = regexp.MustCompile(`(?m)^[ \t]*((#|//|;|<!--).*)?\r?(\n|$)`)

// withoutComments removes the comments and the empty lines of a configuration file.
func withoutComments(text string) string {
	if !strings.Contains(text, "\n") {
		return text
	}
	return commentLine.ReplaceAllString(text, "")
}
