//go:build !web

package web

import "io/fs"

// Files returns nil and false because the web UI is not embedded. To embed it, run "npm run build"
// in this directory and build with -tags web.
func Files() (fs.FS, bool) {
	return nil, false
}
