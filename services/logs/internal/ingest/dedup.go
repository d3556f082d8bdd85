package ingest

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	// maxFingerprints limits the records of a tenant whose repetition is detected.
	maxFingerprints = 1 << 19
	// minRunTimestamps is the number of different timestamps at which consecutive known records are a
	// retry. Equal lines on both sides of a batch boundary share one, or two if threads interleave.
	minRunTimestamps = 3
)

// fingerprint identifies a record, which has no ID in OTLP.
type fingerprint struct {
	content uint64 // hash of the record, its scope and its resource
	copies  uint32 // earlier equal records in the request
	// precise reports a timestamp finer than a millisecond and no equal record in the request.
	precise bool
}

func (f fingerprint) hash() uint64 { return f.content + uint64(f.copies) }

func setFingerprints(v *otlp.Logs, lines []line) {
	const millisecond = uint64(time.Millisecond)
	previous := make(map[uint64]*fingerprint, len(lines))
	var origin uint64
	for i := range v.Records {
		r, f := &v.Records[i], &lines[i].fingerprint
		if i == 0 || r.Scope != v.Records[i-1].Scope {
			origin = bits.RotateLeft64(xxhash.Sum64(v.BytesOf(v.Resources[r.Resource].Self)), 1) ^
				bits.RotateLeft64(xxhash.Sum64(v.BytesOf(v.Scopes[r.Scope].Self)), 2)
		}

		f.content = origin ^ xxhash.Sum64(v.BytesOf(r.Raw))
		if equal := previous[f.content]; equal != nil {
			f.copies = equal.copies + 1
			equal.precise = false
		} else {
			// lines[i].Time is a plausible timestamp, so one in the wrong unit does not seem precise.
			timed := !lines[i].untimed && lines[i].unusable != reasonInvalidTimestamp
			isSubMillisecond := uint64(lines[i].Time.UnixNano())%millisecond != 0 || r.Observed%millisecond != 0
			f.precise = timed && isSubMillisecond
		}

		previous[f.content] = f
	}
}

// isDistinctive reports whether an identical request is a retry, rather than more copies of one line.
func isDistinctive(lines []line) bool {
	for i := range lines {
		f := &lines[i].fingerprint
		if f.precise || f.content != lines[0].fingerprint.content {
			return true
		}
	}
	return false
}

// hashKey is a hash without alignment. A slot of a set takes 9 bytes with it, and 16 with a uint64.
type hashKey [8]byte

func keyOf(hash uint64) (key hashKey) {
	binary.LittleEndian.PutUint64(key[:], hash)
	return key
}

// FingerprintBytes returns the approximate memory used to detect repeated records.
func (in *Ingester) FingerprintBytes() (sizeBytes int64) {
	const bytesPerFingerprint = 24

	for _, t := range in.allTenants() {
		sizeBytes += t.fingerprints.Load() * bytesPerFingerprint
	}
	return sizeBytes
}

// recentRecords holds the fingerprints of the records stored within eventtime.MaxLateness.
type recentRecords struct {
	hashes map[hashKey]struct{}
	groups []logstore.Fingerprints // oldest first; disjoint
}

func newRecentRecords(groups []logstore.Fingerprints) recentRecords {
	r := recentRecords{map[hashKey]struct{}{}, groups}
	for _, g := range groups {
		for _, h := range g.Hashes {
			r.hashes[keyOf(h)] = struct{}{}
		}
	}
	return r
}

func (r *recentRecords) has(hash uint64) bool {
	_, ok := r.hashes[keyOf(hash)]
	return ok
}

// deduplicate removes the resent records from j, which must be in the ledger of c, and adds the
// fingerprints of the new ones to r and c.
func (r *recentRecords) deduplicate(c *logstore.Commit, j *job) {
	r.expire(c, j.batch.Received)
	added := logstore.Fingerprints{ID: c.Checkpoint.Ledger.Received, Received: j.batch.Received}
	if resent := r.findResent(j.lines); slices.Contains(resent, true) {
		j.remove(resent)
	}

	for i := range j.lines {
		if h := j.lines[i].fingerprint.hash(); !j.lines[i].untimed && !r.has(h) {
			r.hashes[keyOf(h)] = struct{}{}
			added.Hashes = append(added.Hashes, h)
		}
	}
	if len(added.Hashes) > 0 {
		added.Hashes = slices.Clone(added.Hashes) // drops the spare capacity
		r.groups, c.Fingerprints = append(r.groups, added), append(c.Fingerprints, added)
	}
}

func (r *recentRecords) expire(c *logstore.Commit, now time.Time) {
	for len(r.groups) > 0 {
		exceedsLimit := len(r.hashes) > maxFingerprints
		isExpired := now.Sub(r.groups[0].Received) > eventtime.MaxLateness
		if !exceedsLimit && !isExpired {
			break
		}

		for _, h := range r.groups[0].Hashes {
			delete(r.hashes, keyOf(h))
		}

		c.ExpiredFingerprints = append(c.ExpiredFingerprints, r.groups[0].ID)
		r.groups[0] = logstore.Fingerprints{}
		r.groups = r.groups[1:]
	}
}

// findResent marks the known records that are precise or part of a long enough run of known records.
func (r *recentRecords) findResent(lines []line) []bool {
	resent := make([]bool, len(lines))
	for start := 0; start < len(lines); {
		end := start
		for end < len(lines) && lines[end].resource == lines[start].resource && r.has(lines[end].fingerprint.hash()) {
			end++
		}

		retry := spansTimestamps(lines[start:end])
		for i := start; i < end; i++ {
			if retry {
				resent[i] = true
				continue
			}
			// A stored second copy shows that the sender's clock does not distinguish these lines.
			f := lines[i].fingerprint
			resent[i] = f.precise && !r.has(fingerprint{content: f.content, copies: 1}.hash())
		}

		start = max(end, start+1)
	}
	return resent
}

// spansTimestamps reports whether run has at least minRunTimestamps different timestamps.
func spansTimestamps(run []line) bool {
	times := make([]int64, 0, minRunTimestamps)
	for i := 0; i < len(run) && len(times) < minRunTimestamps; i++ {
		if t := run[i].Time.UnixNano(); !slices.Contains(times, t) {
			times = append(times, t)
		}
	}
	return len(times) == minRunTimestamps
}

// remove removes the marked records. It copies the others, because a failed commit is retried with
// the original job.
func (j *job) remove(marked []bool) {
	logs := &otlp.Logs{Groups: j.batch.Logs.Groups}
	var lines []line
	for i, remove := range marked {
		if !remove {
			logs.Records, lines = append(logs.Records, j.batch.Logs.Records[i]), append(lines, j.lines[i])
			j.batch.Indexes = append(j.batch.Indexes, i)
		}
	}

	j.batch.Logs, j.lines = logs, lines
}
