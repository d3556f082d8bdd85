# These linters find bugs and dead code, and wsl separates the steps of functions. Other formatting
# is checked by gofumpt, and import rules by the tests in internal/arch.
version: "2"
run:
  timeout: 20m
  build-tags: [virtualclock]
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
    - wsl_v5         # blank lines; "make format" adds them
  settings:
    # A light configuration, which gives about as many blank lines as Prometheus has. An assignment
    # after a block or call starts a paragraph. So does a loop, switch or select, together with the
    # variables that it uses. Guard clauses and returns stay with the preceding statement.
    wsl_v5:
      default: none
      enable: [assign, for, range, switch, type-switch, select, cuddle-group, err, leading-whitespace, trailing-whitespace]
      allow-whole-block: true
      cuddle-max-statements: 9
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
      # S2 is part of the stored formats, and of the messages between services of different versions.
      - text: S2 is superseded by
        linters: [staticcheck]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
