package main

import (
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"time"
)

// settings is the supported subset of the settings in README.md.
type settings struct{ SleepMs, ErrorRatio, ReturnRatio float64 }

// withSettings applies the settings in a JSON file to each request.
func withSettings(path string, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var s settings
		if text, err := os.ReadFile(path); err == nil {
			_ = json.Unmarshal(text, &s) // the file is empty while it is being written
		}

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
