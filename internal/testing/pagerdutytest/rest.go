package pagerdutytest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

const (
	defaultPageSize = 25
	maxPageSize     = 100
	maxNotes        = 2000

	codeInvalidInput = 2001
	codeUnauthorized = 2006
	codeRateLimited  = 2020
	codeNotFound     = 2100
)

func success(body object) response { return response{status: http.StatusOK, body: body} }

func failure(status, code int, message string) response {
	return response{status: status, body: object{"error": object{"code": code, "message": message}}}
}

func invalid(message string) response {
	return failure(http.StatusBadRequest, codeInvalidInput, message)
}

func notFound() response { return failure(http.StatusNotFound, codeNotFound, "not found") }

// rest checks the headers of a request, and calls handle with mu held.
func (s *Server) rest(handle func(*http.Request) response) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// A slow client must not hold mu.
		body, err := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))

		var result response

		switch {
		case err != nil:
			result = invalid("incomplete body")
		case r.Header.Get("Authorization") != "Token token="+Token:
			result = failure(http.StatusUnauthorized, codeUnauthorized, "invalid token")
		case r.Header.Get("Accept") != "application/vnd.pagerduty+json;version=2":
			result = invalid("Accept must select version 2")
		case r.Header.Get("Content-Type") != "application/json":
			result = invalid("Content-Type must be application/json")
		case r.Method != http.MethodGet && r.Header.Get("From") != Email:
			result = invalid("From must be the address of a user")
		default:
			s.mu.Lock()
			result = handle(r)
			s.mu.Unlock()
		}

		result.write(w)
	}
}

func (s *Server) listIncidents(r *http.Request) response {
	query := r.URL.Query()

	for name, values := range query {
		for _, value := range values {
			if !isSupported(name, value) {
				return invalid(fmt.Sprintf("unsupported parameter %s=%s", name, value))
			}
		}
	}

	found := []Incident{}

	for _, i := range s.incidents {
		if s.matches(i, query) {
			found = append(found, *i)
		}
	}

	if strings.HasSuffix(query.Get("sort_by"), ":desc") {
		slices.Reverse(found)
	}

	offset, _ := strconv.Atoi(query.Get("offset")) // 0 if absent
	limit, _ := strconv.Atoi(query.Get("limit"))
	limit = cmp.Or(limit, defaultPageSize)
	found = found[min(offset, len(found)):]

	return success(object{"incidents": found[:min(limit, len(found))], "offset": offset, "limit": limit, "more": len(found) > limit, "total": nil})
}

// isSupported reports whether a parameter of GET /incidents is valid and implemented by the fake.
func isSupported(name, value string) bool {
	number, err := strconv.Atoi(value)

	switch name {
	case "incident_key":
		return value != ""
	case "date_range":
		return value == "all"
	case "statuses[]":
		return slices.Contains([]string{Triggered, Acknowledged, Resolved}, value)
	case "sort_by":
		field, direction, _ := strings.Cut(value, ":")
		return slices.Contains([]string{"created_at", "incident_number"}, field) && slices.Contains([]string{"", "asc", "desc"}, direction)
	case "limit":
		return number > 0 && number <= maxPageSize
	case "offset":
		return err == nil && number >= 0
	default:
		return false
	}
}

func (s *Server) matches(i *Incident, query url.Values) bool {
	switch {
	case query.Has("incident_key") && query.Get("incident_key") != i.Key:
		return false
	case query.Has("statuses[]") && !slices.Contains(query["statuses[]"], i.Status):
		return false
	default:
		return query.Has("date_range") || i.Created.After(s.now().AddDate(0, -1, 0))
	}
}

func (s *Server) listNotes(r *http.Request) response {
	i := s.findIncident(r)
	if i == nil {
		return notFound()
	}

	return success(object{"notes": append([]Note{}, i.Notes...)})
}

func (s *Server) createNote(r *http.Request) response {
	i, content := s.findIncident(r), readNote(r)

	switch {
	case i == nil:
		return notFound()
	case content == "":
		return invalid("note.content is required")
	case len(i.Notes) >= maxNotes:
		return invalid("the incident has too many notes")
	}

	s.noteCount++
	note := Note{ID: fmt.Sprintf("P%06d", s.noteCount), Content: content, Created: s.now(), Updated: s.now()}
	i.Notes = append(i.Notes, note)

	return success(object{"note": note})
}

func (s *Server) updateNote(r *http.Request) response {
	i := s.findIncident(r)
	if i == nil {
		return notFound()
	}

	index := slices.IndexFunc(i.Notes, func(n Note) bool { return n.ID == r.PathValue("note") })
	if index < 0 {
		return notFound()
	}

	content := readNote(r)
	if content == "" {
		return invalid("note.content is required")
	}

	note := &i.Notes[index]
	note.Content = content
	note.Updated = s.now()
	note.Edits++

	return success(object{"note": *note})
}

// findIncident returns the incident in the path of a request, or nil.
func (s *Server) findIncident(r *http.Request) *Incident {
	for _, i := range s.incidents {
		if i.ID == r.PathValue("id") {
			return i
		}
	}

	return nil
}

// readNote returns the content of the note in a request, or "" if the body is invalid.
func readNote(r *http.Request) string {
	var body struct{ Note struct{ Content string } }

	if json.NewDecoder(r.Body).Decode(&body) != nil {
		return ""
	}

	return body.Note.Content
}
