package gateway

import (
	"io/fs"
	"net/http"
	"path"
	"strings"

	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/gateway/web"
)

const noUIMessage = web.MissingMessage + "\nThe REST API is at /api/v1 and is described at /openapi.json."

// mountUI serves the web UI on all otherwise unmatched paths. files may be nil.
func mountUI(mux *route.Mux, files fs.FS) {
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			http.Error(w, "no route for "+r.Method+" "+r.URL.Path, http.StatusNotFound) // gRPC clients see UNIMPLEMENTED
		case files != nil:
			serveUI(w, r, files)
		default: // the link of a notification can have the path of any page
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			_, _ = w.Write([]byte(noUIMessage + "\n"))
		}
	})
}

// serveUI serves a static file, falling back to index.html for client-side routes.
func serveUI(w http.ResponseWriter, r *http.Request, files fs.FS) {
	name := strings.TrimPrefix(path.Clean(r.URL.Path), "/")
	info, err := fs.Stat(files, name)
	isFile, isAsset := err == nil && !info.IsDir(), strings.HasPrefix(name, "assets/")
	switch {
	case isFile && isAsset:
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable") // asset names include a content hash
	case isFile:
		w.Header().Set("Cache-Control", "no-cache")
	case isAsset:
		http.NotFound(w, r)
		return
	default:
		w.Header().Set("Cache-Control", "no-cache")

		name = "index.html"
	}
	http.ServeFileFS(w, r, files, name)
}
