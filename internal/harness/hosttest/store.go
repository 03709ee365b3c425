package hosttest

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// Put writes a key, and returns the revision of that write.
func Put(t *testing.T, s *kv.Store, key string) kv.Revision {
	t.Helper()
	revision, err := s.Put(Context(t), []byte(key), []byte("value"))
	require.NoError(t, err)
	return revision
}

// LeaseTTL returns the TTL with which a lease was granted, or 0 if this replica has no such lease. It blocks only
// while the machine is unloaded.
func LeaseTTL(group *node.Group, id kv.LeaseID) time.Duration {
	l, _ := kvmachine.CurrentLease(context.Background(), kvmachine.Group{Group: bridge.Group(group)}, id)
	return l.TTL
}

// FillLog adds 4 KB to a store's log, and nothing to its state.
func FillLog(t *testing.T, s *kv.Store) {
	_, err := s.Txn(t.Context(), kv.If().Else(kv.Put([]byte("key"), MessageBody(-1))))
	require.NoError(t, err)
	require.NoError(t, clock.Sleep(t.Context(), 20*time.Millisecond))
}

// ReadAll returns the messages that a stream still has.
func ReadAll(t *testing.T, s *kv.Store, name string) []kv.Message {
	page, err := s.Stream(name).Read(t.Context(), kv.StreamReadOptions{SkipRemoved: true})
	require.NoError(t, err)
	return page.Messages
}

// TimesMoved returns how often a stream's messages were moved in the log.
func TimesMoved(t *testing.T, s *kv.Store, name string) uint64 {
	view, err := kvmachine.Stream(kvmachine.Of(bridge.Group(s.Group())), name)
	require.NoError(t, err)
	return view.Moves
}

// MessageBody returns 4 KB that differ for each i.
func MessageBody(i int) []byte { return bytes.Repeat(fmt.Appendf(nil, "<%06d>", i), 500) }
