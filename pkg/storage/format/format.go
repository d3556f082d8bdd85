// Package format versions everything that Triflow stores: data directories, ClickHouse tables and
// backups. CONTRIBUTING.md has the rules for changing a format.
package format

import "fmt"

const (
	// Current is the format that this version writes.
	Current = 11
	// Oldest is the first numbered format of a release. One earlier release wrote unmarked directories.
	Oldest = 4
)

// MarkerPattern formats and scans the name of the empty file that marks the data directory of a service.
const MarkerPattern = "format-%d"

// Marker returns the name of the file that marks a directory with a format.
func Marker(number int) string { return fmt.Sprintf(MarkerPattern, number) }

// Check returns an error that names the object and a remedy if this version cannot read its format.
func Check(object string, number int) error {
	switch {
	case number > Current:
		return fmt.Errorf("%s has format %d, but this version of Triflow reads only up to format %d; "+
			"run the newer version that wrote it, or restore an earlier backup to empty storage", object, number, Current)
	case number < Oldest:
		return fmt.Errorf("%s has format %d, which no release wrote, and cannot be upgraded; "+
			"save its documents and audit log with the build that wrote it, then move it out of the data directory", object, number)
	}
	return nil
}
