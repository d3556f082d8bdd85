// Package pagerdutytest provides a fake of one PagerDuty service, with the Events API v2 and the
// incidents and notes of the REST API v2. It follows https://github.com/PagerDuty/api-schema of
// December 2026 and was not compared with PagerDuty.
package pagerdutytest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// RoutingKey is the only valid integration key of the Events API.
	RoutingKey = "0123456789abcdef0123456789abcdef"
	// Token is the only valid key of the REST API, which is served at the root.
	Token = "pagerduty-test"
	// Email is the address of the only user.
	Email = "oncall@example.com"
	// EventsPath is the path of the Events API.
	EventsPath = "/v2/enqueue"
)

// The statuses of an incident.
const (
	Triggered    = "triggered"
	Acknowledged = "acknowledged"
	Resolved     = "resolved"
)

// Incident is an incident with one alert.
type Incident struct {
	ID               string    `json:"id"`
	Number           int       `json:"incident_number"`
	Title            string    `json:"title"`
	Status           string    `json:"status"`
	Created          time.Time `json:"created_at"`
	LastStatusChange time.Time `json:"last_status_change_at"`
	Resolved         time.Time `json:"resolved_at,omitzero"`
	// Key is the dedup_key of the alert. The REST API can search for it, but does not return it.
	Key   string `json:"-"`
	Links []Link `json:"-"`
	// Notes is ordered oldest first.
	Notes []Note `json:"-"`
}

// Link is a link in the event that triggered an incident.
type Link struct{ Href, Text string }

// Note is a note on an incident.
type Note struct {
	ID      string    `json:"id"`
	Content string    `json:"content"`
	Created time.Time `json:"created_at"`
	Updated time.Time `json:"updated_at"`
	// Edits is the number of successful PUT requests.
	Edits int `json:"-"`
}

// Interceptor handles a request in place of the fake, which is next. To act between a write and its
// response, call next with an httptest.ResponseRecorder. An Interceptor may call methods of the Server.
type Interceptor func(w http.ResponseWriter, r *http.Request, next http.Handler)

// Server is an http.Handler with the incidents of a service. It is safe for concurrent use.
type Server struct {
	clock func() time.Time
	mux   *http.ServeMux

	mu          sync.Mutex  // guards the fields below
	incidents   []*Incident // oldest first
	noteCount   int
	interceptor Interceptor
}

// New returns a service without incidents whose timestamps come from now.
func New(now func() time.Time) *Server {
	s := &Server{clock: now, mux: http.NewServeMux()}

	s.mux.HandleFunc("POST "+EventsPath, s.enqueue)
	s.mux.Handle("GET /incidents", s.rest(s.listIncidents))
	s.mux.Handle("GET /incidents/{id}/notes", s.rest(s.listNotes))
	s.mux.Handle("POST /incidents/{id}/notes", s.rest(s.createNote))
	s.mux.Handle("PUT /incidents/{id}/notes/{note}", s.rest(s.updateNote))

	return s
}

// Intercept passes all further requests to f. A nil f removes the interceptor.
func (s *Server) Intercept(f Interceptor) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.interceptor = f
}

// RateLimit writes the response to a client that has exceeded a rate limit. PagerDuty documents the
// header ratelimit-reset. The response also has Retry-After, with the same value.
func RateLimit(w http.ResponseWriter, retryAfter time.Duration) {
	seconds := strconv.Itoa(int(retryAfter / time.Second))

	w.Header().Set("Ratelimit-Remaining", "0")
	w.Header().Set("Ratelimit-Reset", seconds)
	w.Header().Set("Retry-After", seconds)
	failure(http.StatusTooManyRequests, codeRateLimited, "rate limit exceeded").write(w)
}

// Incidents returns copies of all incidents, oldest first.
func (s *Server) Incidents() (all []Incident) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, stored := range s.incidents {
		i := *stored
		i.Links = slices.Clone(i.Links)
		i.Notes = slices.Clone(i.Notes)
		all = append(all, i)
	}

	return all
}

// Trigger acts as a trigger event, and returns the ID of the open incident with the key.
func (s *Server) Trigger(key, title string, links ...Link) string {
	s.mu.Lock()
	defer s.mu.Unlock()

	i := s.findOpen(key)
	if i == nil {
		number := len(s.incidents) + 1
		now := s.now()
		i = &Incident{ID: fmt.Sprintf("Q%06d", number), Number: number, Title: title, Status: Triggered, Created: now, LastStatusChange: now, Key: key, Links: links}
		s.incidents = append(s.incidents, i)
	}

	return i.ID
}

// SetStatus acknowledges or resolves the open incident with a key, if there is one.
func (s *Server) SetStatus(key, status string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	i := s.findOpen(key)
	if i == nil || i.Status == status {
		return
	}

	i.Status = status
	i.LastStatusChange = s.now()

	if status == Resolved {
		i.Resolved = i.LastStatusChange
	}
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	interceptor := s.interceptor
	s.mu.Unlock()

	if interceptor != nil {
		interceptor(w, r, s.mux)
		return
	}

	s.mux.ServeHTTP(w, r)
}

// now returns whole seconds, the resolution of PagerDuty's timestamps.
func (s *Server) now() time.Time { return s.clock().UTC().Truncate(time.Second) }

// findOpen returns the unresolved incident with a key, or nil. The caller holds mu.
func (s *Server) findOpen(key string) *Incident {
	for _, i := range s.incidents {
		if i.Key == key && i.Status != Resolved {
			return i
		}
	}

	return nil
}

type object = map[string]any

type response struct {
	status int
	body   object
}

func (r response) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(r.status)
	_ = json.NewEncoder(w).Encode(r.body) // the client may be gone
}
