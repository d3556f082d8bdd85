package handoff_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

// reloadableBatch returns a batch whose free function overwrites the payload and signals freed.
func reloadableBatch(position uint64, size int) (b handoff.Batch, done, freed chan struct{}) {
	b, done = batch(position)
	b.Payload = bytes.Repeat([]byte{byte(position)}, size)
	b.Checksum = handoff.Checksum(b.Payload)
	freed = make(chan struct{}, 10)
	kept, payload := bytes.Clone(b.Payload), b.Payload
	b.Reload = func(context.Context) ([]byte, error) { return kept, nil }
	b.Retain = func() func() {
		return func() {
			for i := range payload {
				payload[i] = 0xff
			}
			freed <- struct{}{}
		}
	}
	return b, done, freed
}

func TestPayloadIsFreedAfterSend(t *testing.T) {
	for _, size := range []int{10, 100_000} { // below and above gRPC's buffer pooling threshold
		t.Run(fmt.Sprintf("%d bytes", size), func(t *testing.T) {
			r := newRecorder()
			r.hold = true
			c := runClient(t, newTestServer(t, r).conn, 4)
			b, done, freed := reloadableBatch(1, size)
			require.NoError(t, c.Push(t.Context(), b))
			got := r.wait(t, 1)[0]
			got.Done()
			<-done
			<-freed // gRPC retains messages for retries until the first response
			b, _, freed = reloadableBatch(2, size)
			require.NoError(t, c.Push(t.Context(), b))
			require.Equal(t, bytes.Repeat([]byte{2}, size), r.wait(t, 2)[1].Payload)
			<-freed
		})
	}
}

func TestFreedPayloadIsReloadedAfterReconnect(t *testing.T) {
	r := newRecorder()
	r.hold = true
	w := newTestServer(t, r)
	c := runClient(t, w.conn, 10)
	var dones []chan struct{}

	for p := range uint64(5) {
		b, done, _ := reloadableBatch(p+1, 50_000)
		require.NoError(t, c.Push(t.Context(), b))

		dones = append(dones, done)
	}
	r.wait(t, 5)
	w.kill()
	w.start(t, r)

	for i, b := range r.wait(t, 10)[5:] {
		require.Equal(t, bytes.Repeat([]byte{byte(i + 1)}, 50_000), b.Payload)
		b.Done()
	}

	for _, done := range dones {
		<-done
	}
}

func TestUnreadableBatchIsSkipped(t *testing.T) {
	r := newRecorder()
	r.hold = true
	w := newTestServer(t, r)
	c := runClient(t, w.conn, 10)
	lost, lostDone, _ := reloadableBatch(1, 50_000)
	lost.Reload = func(context.Context) ([]byte, error) { return nil, errors.New("damaged") }
	intact, intactDone, _ := reloadableBatch(2, 50_000)
	require.NoError(t, c.Push(t.Context(), lost))
	require.NoError(t, c.Push(t.Context(), intact))
	r.wait(t, 2)
	w.kill()
	w.start(t, r)
	<-lostDone

	got := r.wait(t, 3)[2]
	require.Equal(t, uint64(2), got.Position)
	got.Done()
	<-intactDone
}

func TestBatchFromClosedSourceIsNotSkipped(t *testing.T) {
	r := newRecorder()
	r.hold = true
	w := newTestServer(t, r)
	c := runClient(t, w.conn, 10)
	reloaded := make(chan struct{})
	b, done, _ := reloadableBatch(1, 50_000)
	b.Reload = func(context.Context) ([]byte, error) { close(reloaded); return nil, handoff.ErrSourceClosed }
	require.NoError(t, c.Push(t.Context(), b))
	r.wait(t, 1)
	w.kill()
	w.start(t, r)
	<-reloaded
	require.Empty(t, done)
	require.Len(t, r.wait(t, 1), 1)
}

func TestPushBlocksWhenOutboxIsFull(t *testing.T) {
	c := handoff.NewClient(newTestServer(t, newRecorder()).conn, handoff.ClientOptions{Signal: traces})
	taken := 0
	for p := uint64(1); ; p++ {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		b, _, _ := reloadableBatch(p, 1<<20)
		err := c.Push(ctx, b)
		cancel()
		if err != nil {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			break
		}
		taken++
	}
	require.Equal(t, 4, taken)
}

func TestNoUseAfterFreeAcrossReconnects(t *testing.T) {
	const records = 400
	r := newRecorder()
	var corrupted atomic.Int64
	r.validate = func(b handoff.Batch) error {
		if want := strings.Repeat(fmt.Sprintf("%08d", b.Position), 1000); string(b.Payload) != want {
			corrupted.Add(1)
		}
		return nil
	}
	w := newTestServer(t, r)
	l := openLog(t, records, func(i int) []byte { return []byte(strings.Repeat(fmt.Sprintf("%08d", i), 1000)) })
	_, reached, _ := startDispatcher(t, l, runClient(t, w.conn, 16))

	for n := 50; n < records; n += 50 {
		r.wait(t, n)
		w.kill()
		w.start(t, r)
	}
	awaitPosition(t, reached, records)
	require.Zero(t, corrupted.Load())
}

func TestQueueWhileDisconnected(t *testing.T) {
	r := newRecorder()
	w := newTestServer(t, r)
	w.kill()
	c := handoff.NewClient(w.conn, handoff.ClientOptions{Signal: traces, QueueWhileDisconnected: true})
	background(t, c.Run)
	var dones []chan struct{}
	for p := range uint64(20) {
		b, done, _ := reloadableBatch(p+1, 1<<20) // five times the outbox limit in total
		require.NoError(t, c.Push(t.Context(), b))

		dones = append(dones, done)
	}
	require.Equal(t, 20, c.Pending())
	w.start(t, r)

	for _, done := range dones {
		<-done
	}
	require.True(t, c.WaitIdle(t.Context()))

	for i, b := range r.wait(t, 20) {
		require.Equal(t, bytes.Repeat([]byte{byte(i + 1)}, 1<<20), b.Payload)
	}
}
