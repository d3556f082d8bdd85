// Package quota divides rates among the processes that share them, with the help of a Redis.
//
// Each process tells every now and then what was asked of it, and gets its share of the rate for the time to come. It
// admits by its share alone, so nothing waits for Redis. Shares are max-min fair, and what nobody asks for is spread
// evenly, to be there when it is asked for. A share grows only by what the others have given back:
//
//	share ≤ rate − Σ shares of the others
//
// so together they have the rate at most. The exception is a process that claims a rate anew, which begins with an even
// part at most; the others give that back at their next turn. A share that is not claimed any more is free after Life.
package quota

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

// Life is how long a share is good without being claimed again.
const Life = 3 * time.Second

const (
	// timeout bounds each step of a call to Redis.
	timeout = 250 * time.Millisecond
	// most is how many claims a call has. Each takes Redis some 20 µs, so others that use it hardly wait.
	most = 500

	prefix = "triflow:quota:"
)

//go:embed divide.lua
var source string

// Claim is what a process wants of a rate.
type Claim struct {
	// Name of the rate, the same in all processes, not empty.
	Name string
	// Rate is what all processes have together, above 0, and Asked what was asked of this one since its last claim; both per second.
	Rate, Asked float64
}

// Divider claims for one process. Many goroutines may use it.
type Divider struct {
	rdb     *redis.Client
	process string
	script  string // its hash
}

// New makes a divider for a process, whose name no other one has. rdb stays the caller's.
func New(rdb *redis.Client, process string) *Divider {
	return &Divider{rdb: rdb.WithTimeout(timeout), process: process, script: redis.NewScript(source).Hash()}
}

// Divide gives the share of each claim, per second, and how many processes divide rates at all, this one included. It is
// an error when Redis does not answer for all of them within Life.
func (d *Divider) Divide(ctx context.Context, claims []Claim) (shares []float64, processes int, err error) {
	ctx, cancel := context.WithTimeout(ctx, Life)
	defer cancel()
	all := append([]Claim{{Rate: 1}}, claims...) // nobody's rate, which every process claims to be counted
	for part := range slices.Chunk(all, most) {
		answers := make([]*redis.Cmd, len(part))
		_, err := d.rdb.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.ScriptLoad(ctx, source) // a Redis that was started anew does not know it
			for i, c := range part {
				answers[i] = p.EvalSha(ctx, d.script, []string{prefix + c.Name}, d.process, c.Rate, c.Asked, Life.Milliseconds())
			}
			return nil
		})
		if err != nil {
			return nil, 0, fmt.Errorf("divide %d rates: %w", len(claims), err)
		}
		for i, a := range answers {
			share, among, err := read(a)
			if err != nil {
				return nil, 0, fmt.Errorf("divide rate %q: %w", part[i].Name, err)
			}
			if shares = append(shares, share); len(shares) == 1 {
				processes = among
			}
		}
	}
	return shares[1:], processes, nil
}

// read gives what the script returned.
func read(answer *redis.Cmd) (share float64, processes int, err error) {
	parts, err := answer.Slice()
	if err != nil {
		return 0, 0, err
	}
	if len(parts) == 2 {
		text, isText := parts[0].(string)
		among, isNumber := parts[1].(int64)
		if share, err := strconv.ParseFloat(text, 64); isText && isNumber && err == nil {
			return share, int(among), nil
		}
	}
	return 0, 0, errors.New("an answer that is no share")
}
