# Operators of the file_log receiver for the default log format of PostgreSQL.
- type: recombine
  combine_field: body
  is_first_entry: 'body matches "\\] (LOG|WARNING|ERROR|FATAL|PANIC): "'
  source_identifier: attributes["log.file.name"]
  force_flush_period: 500ms
- type: regex_parser
  regex: '(?s)^\S+ \S+ UTC \[\d+\] (?P<level>\w+):  (?P<message>.*)'
  on_error: send_quiet
  severity:
    parse_from: attributes.level
    mapping: {info: LOG, fatal: PANIC}
- {type: move, from: attributes.message, to: body, on_error: send_quiet}
