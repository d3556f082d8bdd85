# These linters find bugs and dead code. Formatting is checked by gofumpt, and import rules by the
# tests in internal/arch.
version: "2"
run:
  timeout: 10m
linters:
  default: none
  enable:
    - bodyclose      # unclosed response bodies
    - copyloopvar
    - durationcheck  # multiplication of two durations
    - errcheck
    - errorlint      # comparisons that should use errors.Is or errors.As
    - fatcontext
    - gochecknoinits # init functions
    - govet
    - ineffassign
    - makezero
    - misspell
    - noctx          # outgoing calls without a context
    - nolintlint     # nolint must name the linter and give a reason
    - rowserrcheck
    - sqlclosecheck
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    nolintlint:
      require-explanation: true
      require-specific: true
    errcheck:
      exclude-functions:
        # An error from closing a reader is not actionable.
        - (io.Closer).Close
        - (*net/http.Response).Body.Close
        - (io.ReadCloser).Close
    staticcheck:
      # Everything except style checks and quick fixes.
      checks: ["all", "-ST*", "-QF*"]
  exclusions:
    generated: strict
    presets: [std-error-handling]
    paths: [proto/gen, node_modules]
    rules:
      # Tests are short-lived, so leaks and missing contexts are harmless.
      - path: _test\.go|/ingesttest/
        linters: [noctx, errcheck, bodyclose]
      # Tests of invalid input misspell words on purpose.
      - path: _test\.go
        linters: [misspell]
      # net.Listen does not block, so it needs no context.
      - text: net\.Listen must not be called
        linters: [noctx]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
