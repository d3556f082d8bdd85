package shop

import (
	_ "embed"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/triflow/triflow/demo/shop/internal/operation"
)

//go:embed playbooks.yaml
var playbooks string

// Playbooks returns remediation playbooks, in YAML, that call the control API.
func (s *Shop) Playbooks() []byte {
	return []byte(strings.ReplaceAll(playbooks, "http://127.0.0.1:7070", s.ControlURL()))
}

// faultView is the JSON representation of a fault.
type faultView struct {
	Kind        Kind       `json:"kind"`
	Target      string     `json:"target"` // the default target while inactive
	Active      bool       `json:"active"`
	Since       *time.Time `json:"since,omitempty"`
	Description string     `json:"description"`
}

// controlHandler serves the control API.
func (s *Shop) controlHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", serveHelp)
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /faults", s.listFaults)
	mux.HandleFunc("PUT /faults/{kind}", s.putFault)
	mux.HandleFunc("DELETE /faults/{kind}", s.deleteFault)
	s.services.Register(mux, s.webhookKey)
	return mux
}

func serveHelp(w http.ResponseWriter, r *http.Request) {
	var b strings.Builder
	fmt.Fprintf(&b, "Demo shop control API:\n\n"+
		"  curl http://%[1]s/services\n"+
		"  curl -X POST http://%[1]s/services/checkout/rollback\n"+
		"  curl -X POST http://%[1]s/services/payment/restart\n"+
		"  curl -X POST http://%[1]s/services/pricing/scale?replicas=4\n\n"+
		"  curl http://%[1]s/faults\n"+
		"  curl -X PUT http://%[1]s/faults/slow-leaf?target=stock-db\n"+
		"  curl -X DELETE http://%[1]s/faults/slow-leaf\n\n", r.Host)

	for _, f := range Faults() {
		fmt.Fprintf(&b, "%s: %s.\n    default target: %s; valid targets: %s\n", f.Kind, f.Description, f.Target, strings.Join(f.Targets, ", "))
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, b.String())
}

func (s *Shop) listFaults(w http.ResponseWriter, _ *http.Request) {
	views := []faultView{}
	for _, f := range Faults() {
		views = append(views, s.view(f))
	}
	operation.WriteJSON(w, http.StatusOK, views)
}

func (s *Shop) view(f Fault) faultView {
	v := faultView{Kind: f.Kind, Target: f.Target, Description: f.Description}
	if o, active, _ := s.faults.get(f.Kind); active {
		v.Active, v.Target, v.Since = true, o.target, &o.since
	}
	return v
}

func (s *Shop) putFault(w http.ResponseWriter, r *http.Request) {
	kind := Kind(r.PathValue("kind"))
	target, err := resolveTarget(kind, r.URL.Query().Get("target"))
	if err != nil {
		operation.WriteError(w, http.StatusBadRequest, err)
		return
	}
	s.writeFault(w, kind, s.enable(kind, target))
}

func (s *Shop) deleteFault(w http.ResponseWriter, r *http.Request) {
	kind := Kind(r.PathValue("kind"))
	if _, err := resolveTarget(kind, ""); err != nil {
		operation.WriteError(w, http.StatusBadRequest, err)
		return
	}
	s.writeFault(w, kind, s.disable(kind))
}

func (s *Shop) writeFault(w http.ResponseWriter, kind Kind, err error) {
	if err != nil {
		operation.WriteError(w, http.StatusInternalServerError, err)
		return
	}

	for _, f := range Faults() {
		if f.Kind == kind {
			operation.WriteJSON(w, http.StatusOK, s.view(f))
		}
	}
}
