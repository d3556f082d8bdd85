package shop

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"
)

// faultView is the JSON representation of a fault.
type faultView struct {
	Kind        Kind       `json:"kind"`
	Target      string     `json:"target"` // the default target while inactive
	Active      bool       `json:"active"`
	Since       *time.Time `json:"since,omitempty"`
	Description string     `json:"description"`
}

// control serves the fault injection HTTP API.
type control struct {
	faults *faultSet
	log    *slog.Logger
}

func (c *control) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", c.help)
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /faults", c.list)
	mux.HandleFunc("PUT /faults/{kind}", c.enable)
	mux.HandleFunc("DELETE /faults/{kind}", c.disable)
	return mux
}

func (c *control) help(w http.ResponseWriter, r *http.Request) {
	var b strings.Builder
	fmt.Fprintf(&b, "Demo shop fault injection API:\n\n"+
		"  curl http://%[1]s/faults\n"+
		"  curl -X PUT http://%[1]s/faults/slow-leaf?target=stock-db\n"+
		"  curl -X DELETE http://%[1]s/faults/slow-leaf\n\n", r.Host)
	for _, f := range Faults() {
		fmt.Fprintf(&b, "%s: %s.\n    default target: %s; valid targets: %s\n", f.Kind, f.Description, f.Target, strings.Join(f.Targets, ", "))
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, b.String())
}

func (c *control) list(w http.ResponseWriter, _ *http.Request) {
	views := []faultView{}
	for _, f := range Faults() {
		views = append(views, c.view(f))
	}
	writeJSON(w, http.StatusOK, views)
}

func (c *control) view(f Fault) faultView {
	v := faultView{Kind: f.Kind, Target: f.Target, Description: f.Description}
	if o, active, _ := c.faults.get(f.Kind); active {
		v.Active, v.Target, v.Since = true, o.target, &o.since
	}
	return v
}

func (c *control) enable(w http.ResponseWriter, r *http.Request) {
	kind := Kind(r.PathValue("kind"))
	target, err := resolveTarget(kind, r.URL.Query().Get("target"))
	if err != nil {
		writeBadRequest(w, err)
		return
	}
	c.faults.set(kind, target, time.Now())
	c.log.Info("fault enabled", "fault", kind, "target", target)
	c.writeFault(w, kind)
}

func (c *control) disable(w http.ResponseWriter, r *http.Request) {
	kind := Kind(r.PathValue("kind"))
	if _, err := resolveTarget(kind, ""); err != nil {
		writeBadRequest(w, err)
		return
	}
	c.faults.clear(kind)
	c.log.Info("fault disabled", "fault", kind)
	c.writeFault(w, kind)
}

func (c *control) writeFault(w http.ResponseWriter, kind Kind) {
	for _, f := range Faults() {
		if f.Kind == kind {
			writeJSON(w, http.StatusOK, c.view(f))
		}
	}
}

func writeBadRequest(w http.ResponseWriter, err error) {
	writeJSON(w, http.StatusBadRequest, map[string]string{"error": err.Error()})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(body) // fails only if the client disconnected
}
