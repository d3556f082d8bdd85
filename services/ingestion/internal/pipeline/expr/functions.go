package expr

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

const (
	replaceName = "replaceAll"
	extractName = "extract"
)

// functions is a CEL library of string functions. Patterns must be constants, and regular
// expression and JSON operands are limited to MaxValueBytes, so that input data cannot make them
// expensive.
//
//	s.replaceAll(pattern, repl)  replaces all matches; $1 in repl is the first group
//	s.extract(pattern)           first group, or else the entire match; an error if none
//	s.lower(), s.upper()         case conversion
//	s.truncate(n)                at most n bytes, ending at a rune boundary
//	s.parseJSON()                the parsed value; integers become int if they fit
type functions struct{}

// CompileOptions implements cel.Library.
func (functions) CompileOptions() []cel.EnvOption {
	text := cel.StringType
	member := func(name string, args []*cel.Type, f func(...ref.Val) ref.Val) cel.EnvOption {
		return cel.Function(name, cel.MemberOverload("string_"+name, args, text, cel.FunctionBinding(f)))
	}
	unbound := func(...ref.Val) ref.Val { return types.NewErr("pattern must be a constant") }
	changed := func(name string, change func(string) string) cel.EnvOption {
		return member(name, []*cel.Type{text}, func(args ...ref.Val) ref.Val { return types.String(change(string(args[0].(types.String)))) })
	}
	return []cel.EnvOption{
		member(replaceName, []*cel.Type{text, text, text}, unbound),
		member(extractName, []*cel.Type{text, text}, unbound),
		changed("lower", strings.ToLower),
		changed("upper", strings.ToUpper),
		member("truncate", []*cel.Type{text, cel.IntType}, func(args ...ref.Val) ref.Val {
			return types.String(Truncate([]byte(args[0].(types.String)), int(max(0, args[1].(types.Int)))))
		}),
		cel.Function("parseJSON", cel.MemberOverload("string_parseJSON", []*cel.Type{text}, cel.DynType, cel.UnaryBinding(parseJSON))),
	}
}

// ProgramOptions implements cel.Library.
func (functions) ProgramOptions() []cel.ProgramOption { return nil }

// Truncate shortens text to at most n bytes, ending at a rune boundary.
func Truncate(text []byte, n int) []byte {
	if len(text) <= n {
		return text
	}
	for n > 0 && !utf8.RuneStart(text[n]) {
		n--
	}
	return text[:n]
}

// checkPatterns rejects non-constant patterns and replacements, which would let input data control
// memory use.
func checkPatterns(tree *cel.Ast) (err error) {
	ast.PreOrderVisit(tree.NativeRep().Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() != ast.CallKind {
			return
		}
		call := x.AsCall()
		if name := call.FunctionName(); name == replaceName || name == extractName {
			for i, arg := range call.Args() {
				if arg.Kind() != ast.LiteralKind {
					err = fmt.Errorf("%s of %s must be a constant", [...]string{"pattern", "replacement"}[i], name)
				}
			}
		}
	}))
	return err
}

// precompile compiles a function's pattern once, together with the expression.
func precompile(name string, f func(re *regexp.Regexp, text string, args []ref.Val) ref.Val) *interpreter.RegexOptimization {
	return &interpreter.RegexOptimization{
		Function: name, RegexIndex: 1,
		Factory: func(call interpreter.InterpretableCall, pattern string) (interpreter.InterpretableCall, error) {
			re, err := regexp.Compile(pattern)
			if err != nil {
				return nil, err
			}
			return interpreter.NewCall(call.ID(), call.Function(), call.OverloadID(), call.Args(), func(args ...ref.Val) ref.Val {
				text, ok := args[0].(types.String)
				switch {
				case !ok:
					return types.MaybeNoSuchOverloadErr(args[0])
				case len(text) > MaxValueBytes:
					return types.NewErr("string of %d bytes, want at most %d", len(text), MaxValueBytes)
				}
				return f(re, string(text), args[2:])
			}), nil
		},
	}
}

func replaceWith(re *regexp.Regexp, text string, args []ref.Val) ref.Val {
	with, ok := args[0].(types.String)
	if !ok {
		return types.MaybeNoSuchOverloadErr(args[0])
	}
	var out []byte
	end := 0
	for _, match := range re.FindAllStringSubmatchIndex(text, -1) {
		out = re.ExpandString(append(out, text[end:match[0]]...), string(with), text, match)
		if end = match[1]; len(out) > MaxValueBytes {
			return types.NewErr("string of more than %d bytes", MaxValueBytes)
		}
	}
	return types.String(append(out, text[end:]...))
}

func extractBy(re *regexp.Regexp, text string, _ []ref.Val) ref.Val {
	match := re.FindStringSubmatch(text)
	if match == nil {
		return types.NewErr("no match for %s", re)
	}
	return types.String(match[min(1, len(match)-1)])
}
