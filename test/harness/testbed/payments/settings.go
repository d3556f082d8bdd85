package main

import (
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"
)

// settings is the supported subset of testbed.Settings.
type settings struct{ SleepMs, ErrorRatio, ReturnRatio float64 }

// withSettings applies the latest JSON value of source to each request. It reads source until the
// first error or the end of the process.
func withSettings(source io.Reader, next http.Handler) http.HandlerFunc {
	var current atomic.Pointer[settings]
	current.Store(new(settings))
	go func() {
		decoder := json.NewDecoder(source)
		for s := new(settings); decoder.Decode(s) == nil; s = new(settings) {
			current.Store(s)
		}
	}()
	return func(w http.ResponseWriter, r *http.Request) {
		s := current.Load()
		time.Sleep(time.Duration(s.SleepMs * (0.75 + rand.Float64()/2) * float64(time.Millisecond)))

		switch {
		case rand.Float64() < s.ErrorRatio:
			http.Error(w, "signing key expired", http.StatusInternalServerError)
		case rand.Float64() < s.ReturnRatio:
			_, _ = io.WriteString(w, `{"id":0}`)
		default:
			next.ServeHTTP(w, r)
		}
	}
}
