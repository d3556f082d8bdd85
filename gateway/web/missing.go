package web

// MissingMessage tells the user of a binary without the web UI how to get one that includes it.
const MissingMessage = `This binary does not include the web UI. Use a release archive, or run "make build" in the source tree.`

// IsEmbedded reports whether the binary includes the web UI.
func IsEmbedded() bool {
	_, ok := Files()
	return ok
}
