package otlpfile

import "fmt"

// maxWarnings limits the damaged records, and the damaged compressed streams, that are listed for a file.
const maxWarnings = 5

// fileState is the outcome of reading one file.
type fileState struct {
	// err is an error that stops the reading.
	err      error
	hasItems bool
	// position returns the position of the record that is being read.
	position func() string

	// Streams have their own limit, because the damaged records of a stream precede its error.
	damagedRecords, damagedStreams int
	// firstDamage is the error for a file without a valid record.
	firstDamage error
	listed      []string
	// invalidText is the position of the first JSON that is not UTF-8, or "". Applications also log such bytes, so its record is kept.
	invalidText string
}

func (f *fileState) addDamage(position, skipped string, cause error) {
	f.damagedRecords++
	if f.damagedRecords <= maxWarnings {
		f.list(position, skipped, cause)
	}
}

func (f *fileState) addStreamDamage(position string, cause error) {
	f.damagedStreams++
	if f.damagedStreams == 1 {
		f.firstDamage = nil // the stream explains the damage of its records
	}
	if f.damagedStreams <= maxWarnings {
		f.list(position, "the rest of the compressed stream", cause)
	}
}

func (f *fileState) list(position, skipped string, cause error) {
	if f.firstDamage == nil {
		f.firstDamage = fmt.Errorf("%s: %w", position, cause)
	}

	f.listed = append(f.listed, fmt.Sprintf("%s: skipped %s: %v", position, skipped, cause))
}

func (f *fileState) warnings() []string {
	warnings := f.listed

	if omitted := f.damagedRecords + f.damagedStreams - len(f.listed); omitted > 0 {
		warnings = append(warnings, fmt.Sprintf("skipped damaged data at %d more positions", omitted))
	}
	if f.invalidText != "" {
		warnings = append(warnings, f.invalidText+": replaced characters that are not UTF-8; if the file has another encoding, save it as UTF-8")
	}

	return warnings
}
