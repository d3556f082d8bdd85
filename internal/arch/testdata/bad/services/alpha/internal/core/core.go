// Package core violates the rules for an algorithm package.
package core

import (
	crypto "crypto/rand"
	"log/slog" // want: must not import log/slog
	"math/rand/v2"
	"net/http" // want: must not import net/http
	"os"       // want: must not import os
	"time"

	"google.golang.org/grpc/codes" // want: must not import google.golang.org/grpc/codes
)

// X has side effects.
func X(r *rand.Rand, now time.Time) {
	_ = now.Add(time.Second)
	_ = r.IntN(3)
	_ = rand.New(rand.NewPCG(1, 2))
	_ = time.Now()    // want: uses time.Now
	<-time.After(1)   // want: uses time.After
	_ = rand.IntN(3)  // want: uses math/rand/v2.IntN
	go X(r, now)      // want: starts a goroutine
	_ = crypto.Reader // want: uses crypto/rand
	_ = []any{slog.Info, http.Get, os.Exit, codes.OK}
}
