package pagerdutytest

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"unicode/utf8"
)

const (
	maxEventBytes   = 512 << 10
	maxKeyChars     = 255
	maxSummaryChars = 1024
)

type event struct {
	RoutingKey string `json:"routing_key"`
	Action     string `json:"event_action"`
	Key        string `json:"dedup_key"`
	Payload    struct{ Summary, Severity, Source string }
	Links      []Link
}

// enqueue applies an event before it responds, whereas PagerDuty does so afterward.
func (s *Server) enqueue(w http.ResponseWriter, r *http.Request) {
	var e event

	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxEventBytes)).Decode(&e)
	if err == nil {
		err = e.validate()
	}

	if err != nil {
		response{status: http.StatusBadRequest, body: object{"status": "invalid event", "errors": []string{err.Error()}}}.write(w)
		return
	}

	key := cmp.Or(e.Key, rand.Text())

	switch e.Action {
	case "trigger":
		s.Trigger(key, e.Payload.Summary, e.Links...)
	case "acknowledge":
		s.SetStatus(key, Acknowledged)
	case "resolve":
		s.SetStatus(key, Resolved)
	}

	response{status: http.StatusAccepted, body: object{"status": "success", "dedup_key": key}}.write(w)
}

func (e event) validate() error {
	switch {
	case e.RoutingKey != RoutingKey:
		return errors.New("unknown routing_key")
	case utf8.RuneCountInString(e.Key) > maxKeyChars:
		return errors.New("dedup_key is too long")
	case e.Action == "trigger":
		return e.validateTrigger()
	case e.Action != "acknowledge" && e.Action != "resolve":
		return fmt.Errorf("unknown event_action %q", e.Action)
	case e.Key == "":
		return errors.New("dedup_key is required")
	}

	return nil
}

func (e event) validateTrigger() error {
	switch {
	case e.Payload.Summary == "" || e.Payload.Source == "":
		return errors.New("payload.summary and payload.source are required")
	case utf8.RuneCountInString(e.Payload.Summary) > maxSummaryChars:
		return errors.New("payload.summary is too long")
	case !slices.Contains([]string{"critical", "error", "warning", "info"}, e.Payload.Severity):
		return fmt.Errorf("unknown payload.severity %q", e.Payload.Severity)
	case slices.ContainsFunc(e.Links, func(l Link) bool { return l.Href == "" }):
		return errors.New("links.href is required")
	}

	return nil
}
