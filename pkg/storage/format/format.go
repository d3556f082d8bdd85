// Package format versions everything that Triflow stores: data directories, ClickHouse tables and
// backups. CONTRIBUTING.md has the rules for changing a format.
package format

import "fmt"

// Current is the format that this version writes. Oldest is the first stable format.
const Current, Oldest = 9, 5

// Check returns an error that names the object and a remedy if this version cannot read its format.
func Check(object string, number int) error {
	switch {
	case number > Current:
		return fmt.Errorf("%s has format %d, but this version of Triflow reads only up to format %d; "+
			"run the newer version that wrote it, or restore an earlier backup to empty storage", object, number, Current)
	case number < Oldest:
		return fmt.Errorf("%s predates the first stable format, %d, and cannot be upgraded; "+
			"save its documents and audit log with the version that wrote it, then move it out of the data directory", object, Oldest)
	}
	return nil
}
