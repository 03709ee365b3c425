package server

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// scriptedWatch is both the changes and the client of a watch.
type scriptedWatch struct {
	*remoteWatch
	// Next returns one revision at a time up to newest, and then failure.
	read, newest kv.Revision
	failure      error
	// duringNext runs once, after Next has found nothing.
	duringNext func()
	// unwanted: the client has granted no part. over: it has cancelled. slow: Send blocks until this
	// is closed.
	unwanted bool
	over     error
	slow     chan struct{}

	sent         []uint64
	closed, ends int
}

func newScriptedWatch(all *watches, newest kv.Revision) *scriptedWatch {
	s := &scriptedWatch{newest: newest}
	s.remoteWatch = &remoteWatch{all: all, call: s, changes: s}
	all.add(s.remoteWatch)
	return s
}

// serve wakes the watch and waits until there is nothing more to do.
func (s *scriptedWatch) serve() {
	s.wake()
	synctest.Wait()
}

func (s *scriptedWatch) Next() (kv.WatchBatch, bool, error) {
	if s.read < s.newest {
		s.read++
		return kv.WatchBatch{Revision: s.read, Events: make([]kv.Event, 1)}, true, nil
	}
	if f := s.duringNext; f != nil {
		s.duringNext = nil
		f()
	}
	return kv.WatchBatch{}, false, s.failure
}

func (s *scriptedWatch) Offer(part rpc.Message) (bool, error) {
	if s.slow == nil {
		s.sent = append(s.sent, part.(*rpc.WatchPart).Revision)
	}
	return s.slow == nil, nil
}

func (s *scriptedWatch) Send(_ context.Context, part rpc.Message) error {
	<-s.slow
	s.sent = append(s.sent, part.(*rpc.WatchPart).Revision)
	return nil
}

func (s *scriptedWatch) Wanted() bool      { return !s.unwanted }
func (s *scriptedWatch) ContextErr() error { return s.over }
func (s *scriptedWatch) Report()           {}
func (s *scriptedWatch) Close()            { s.closed++ }
func (s *scriptedWatch) End(error)         { s.ends++ }

func TestAChangeDuringAWatchsTurnIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScriptedWatch(&watches{}, 1)
		s.duringNext = func() {
			s.newest++
			s.wake()
		}
		s.serve()
		require.Equal(t, []uint64{1, 2}, s.sent)
	})
}

func TestAWatchReadsNothingThatItsClientHasNotGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScriptedWatch(&watches{}, 2)
		s.unwanted = true
		for range runtime.GOMAXPROCS(0) + 1 { // Workers that have ended are replaced by new ones.
			s.serve()
		}
		require.Zero(t, s.read)
		s.unwanted = false
		s.serve()
		require.Equal(t, []uint64{1, 2}, s.sent)
	})
}

func TestSlowClientsLoseNothingAndDelayNoOtherWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, unblock := &watches{}, make(chan struct{})
		var slow []*scriptedWatch
		for range runtime.GOMAXPROCS(0) {
			s := newScriptedWatch(all, 3)
			s.slow, slow = unblock, append(slow, s)
			s.serve()
			s.serve()
			require.EqualValues(t, 1, s.read)
		}
		fast := newScriptedWatch(all, 1)
		fast.serve()
		require.Equal(t, []uint64{1}, fast.sent)
		close(unblock)
		synctest.Wait()
		for _, s := range slow {
			require.Equal(t, []uint64{1, 2, 3}, s.sent)
		}
	})
}

func TestAWatchThatEndsIsReleasedOnce(t *testing.T) {
	reason := errors.New("the reason")
	for name, end := range map[string]func(*scriptedWatch){
		"cancelled": func(s *scriptedWatch) { s.over, s.unwanted = reason, true },
		"cut off":   func(s *scriptedWatch) { s.behindErr, s.unwanted = reason, true },
		"failed":    func(s *scriptedWatch) { s.failure = reason },
	} {
		synctest.Test(t, func(t *testing.T) {
			all := &watches{translate: func(error) *rpc.Error { return &rpc.Error{} }}
			s := newScriptedWatch(all, 0)
			end(s)
			s.serve()
			s.serve()
			require.Equal(t, []int{1, 1}, []int{s.closed, s.ends}, name)
			require.Empty(t, all.all, name)
		})
	}
}
