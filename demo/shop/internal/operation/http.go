package operation

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/triflow/triflow/pkg/security/signature"
)

// Register adds the routes under /services, and the webhook, whose requests must be signed with key.
func (c *Controller) Register(mux *http.ServeMux, key signature.Key) {
	mux.Handle("POST /webhook", webhook{key, newHistory(c)})
	mux.HandleFunc("GET /services", func(w http.ResponseWriter, _ *http.Request) { respond(w, c.States(), nil) })
	mux.HandleFunc("POST /services/{service}/{operation}", func(w http.ResponseWriter, r *http.Request) {
		op, err := parse(r.PathValue("operation"), r.FormValue("replicas"))
		if err != nil {
			respond(w, nil, err)
			return
		}

		state, err := c.Do(r.PathValue("service"), op)
		respond(w, state, err)
	})
}

// parse returns the named operation. Only scale uses replicas.
func parse(name, replicas string) (Operation, error) {
	switch name {
	case "restart":
		return Restart, nil
	case "rollback":
		return Rollback, nil
	case "scale":
		n, err := strconv.Atoi(replicas)
		if err != nil || n < 1 || n > maxReplicas {
			return nil, fmt.Errorf("%w: replicas must be between 1 and %d, got %q", errInvalid, maxReplicas, replicas)
		}
		return Scale(n), nil
	}
	return nil, fmt.Errorf("%w: operation must be restart, rollback or scale, got %q", errInvalid, name)
}

func respond(w http.ResponseWriter, body any, err error) {
	if err != nil {
		WriteError(w, statusOf(err), err)
		return
	}
	WriteJSON(w, http.StatusOK, body)
}

func statusOf(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, errInvalid):
		return http.StatusBadRequest
	case errors.Is(err, errNotFound):
		return http.StatusNotFound
	case errors.Is(err, errChanged):
		return http.StatusPreconditionFailed
	case errors.Is(err, ErrRefused):
		return http.StatusUnprocessableEntity
	default:
		return http.StatusInternalServerError
	}
}

// WriteError writes an error response of the control API.
func WriteError(w http.ResponseWriter, status int, err error) {
	WriteJSON(w, status, map[string]string{"error": err.Error()})
}

// WriteJSON writes a response of the control API.
func WriteJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(body) // fails only if the client disconnected
}
