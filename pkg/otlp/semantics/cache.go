package semantics

import (
	"hash/maphash"
	"strings"
	"sync"
)

// maxGuesses limits a guessCache to a few megabytes. A full cache is emptied.
const maxGuesses = 8192

var guessSeed = maphash.MakeSeed()

// guessCache keeps guessed meanings, because each analysis resolves the same series again and a guess takes longer than
// reading its series. The zero value is empty, and it is safe for concurrent use.
type guessCache struct {
	mu       sync.Mutex // guards meanings
	meanings map[guessKey]*Meaning
}

// guessKey identifies the series with the same guess.
type guessKey struct {
	name, unit, service string
	isDistribution      bool
	// attributes is the sum of their hashes.
	attributes uint64
}

// get returns a shallow copy of the result of guess for a series.
func (c *guessCache) get(s Series, guess func() *Meaning) *Meaning {
	key := guessKey{name: s.Name, unit: s.Unit, isDistribution: s.Distribution}
	if strings.HasPrefix(s.Name, s.Service) {
		key.service = s.Service
	}

	for name, value := range s.Attributes {
		key.attributes += maphash.Comparable(guessSeed, [2]string{name, value})
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if c.meanings[key] == nil {
		if c.meanings == nil || len(c.meanings) >= maxGuesses {
			c.meanings = map[guessKey]*Meaning{}
		}

		c.meanings[key] = guess()
	}

	return new(*c.meanings[key])
}
