package main

// logsGroup holds the log commands. Without a subcommand, it runs the service.
type logsGroup struct {
	Serve      logsCmd           `cmd:"" default:"withargs" help:"Run the logs service, which stores logs and mines templates (default)."`
	Parse      logsParseCmd      `cmd:"" help:"Mine templates from log files and print them with their counts."`
	Sequences  logsSequencesCmd  `cmd:"" help:"List frequent sequences of log templates in traces or sessions."`
	Parameters logsParametersCmd `cmd:"" help:"List the most frequent parameter values of a log template."`
	Trace      logsTraceCmd      `cmd:"" help:"List the log records of a trace, including likely ones without a trace ID."`
}
