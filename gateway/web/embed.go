//go:build web

package web

import (
	"embed"
	"io/fs"
)

//go:embed all:dist
var dist embed.FS

// Files returns the web UI, with index.html at its root, and reports whether it is embedded.
func Files() (fs.FS, bool) {
	files, err := fs.Sub(dist, "dist")
	if err != nil {
		return nil, false // unreachable: "dist" is a valid path
	}
	return files, true
}
