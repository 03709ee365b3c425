package integration_test

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/internal/store/streamread"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

const segmentSize = 1 << 16

// streamNode is a store with small segments, which trims its log as soon as it may.
type streamNode struct {
	*testing.T
	cluster *kvtest.Cluster
	fs      vfs.FS
}

func withNode(t *testing.T, test func(n streamNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := streamNode{T: t}
		n.cluster = kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			g := &opts.Groups[0]
			g.SegmentSize, g.ImageEveryBytes, g.KeepBytes, n.fs = segmentSize, segmentSize, 1, opts.Node.FS
		}})
		test(n)
	})
}

func body(stream string, offset uint64) []byte {
	return bytes.Repeat(fmt.Append(nil, stream, offset, " "), 100)
}

// fill appends the messages [from, to) to each stream in turn. It pauses, so that they are indexed in
// many blocks.
func (n streamNode) fill(from, to uint64, streams ...string) {
	for offset := from; offset < to; offset++ {
		for _, name := range streams {
			_, err := n.cluster.Store(0).Stream(name).Append(n.Context(), body(name, offset))
			require.NoError(n, err)
		}
		if offset%16 == 0 {
			time.Sleep(10 * time.Second)
		}
	}
}

func (n streamNode) ledger() *ledger.Ledger { return n.cluster.Host(0).Group("kv").Ledger() }

func (n streamNode) page(log streamindex.Log, opts kv.StreamReadOptions) (kv.StreamPage, error) {
	return streamread.Page(kvmachine.Group{Group: bridge.Group(n.cluster.Host(0).Group("kv"))}, log, new(budget.Shared), "a", opts)
}

func TestInterleavedStreamsAreReadAfterARestart(t *testing.T) {
	withNode(t, func(n streamNode) {
		n.fill(0, 200, "a", "b", "c")
		n.cluster.Crash(0)
		n.cluster.Restart(0)
		next := uint64(0)
		for m, err := range n.cluster.Store(0).Stream("b").FollowWith(n.Context(), kv.StreamReadOptions{Limit: 37}) {
			require.NoError(n, err)
			require.Equal(n, next, m.Offset)
			require.Equal(n, body("b", next), m.Body)
			if next++; next == 200 {
				break
			}
		}
		var buf kv.StreamBuffer
		for next = 0; next < 200; {
			opts := kv.StreamReadOptions{Offset: next, Limit: int(next) + 1}
			page, err := n.cluster.Store(0).ReadStreamInto(n.Context(), &buf, "c", opts)
			require.NoError(n, err)
			require.NotEmpty(n, page.Messages)
			for _, m := range page.Messages {
				require.Equal(n, next, m.Offset)
				require.Equal(n, body("c", next), m.Body)
				require.Equal(n, len(m.Body), cap(m.Body))
				next++
			}
			require.Equal(n, next, page.Next)
		}
	})
}

// overtaken is a log that calls before ahead of its first read.
type overtaken struct {
	*ledger.Ledger
	before func()
}

func (l *overtaken) Peek(dst []byte, pos raft.Position) bool {
	if before := l.before; before != nil {
		l.before = nil
		before()
	}
	return l.Ledger.Peek(dst, pos)
}

func TestATrimThatOvertakesAReadIsReportedWithItsCause(t *testing.T) {
	race := func(op kv.Op, opts kv.StreamReadOptions) (page kv.StreamPage, err error) {
		withNode(t, func(n streamNode) {
			n.fill(0, 300, "a")
			info, infoErr := n.cluster.Store(0).Stream("a").Info(n.Context())
			require.NoError(n, infoErr)
			opts.Generation = info.Generation
			page, err = n.page(&overtaken{n.ledger(), func() {
				_, err := n.cluster.Store(0).Txn(n.Context(), kv.Do(op))
				require.NoError(n, err)
				n.fill(0, 300, "b")
				require.NotZero(n, n.ledger().Base().Position)
			}}, opts)
		})
		return page, err
	}
	shorten := kv.SetRetention("a", kv.Retention{KeepBytes: 1})
	_, err := race(shorten, kv.StreamReadOptions{})
	var removed *kv.OffsetError
	require.ErrorAs(t, err, &removed)

	page, err := race(shorten, kv.StreamReadOptions{SkipRemoved: true})
	require.NoError(t, err)
	require.Equal(t, body("a", page.Info.First), page.Messages[0].Body)

	_, err = race(kv.DeleteStream("a"), kv.StreamReadOptions{})
	require.ErrorIs(t, err, kv.ErrStreamDeleted)
}

// emptied is a log that a snapshot has just replaced.
type emptied struct{}

func (emptied) Peek([]byte, raft.Position) bool           { return false }
func (emptied) ReadAt(raft.Position, int) ([]byte, error) { return nil, &ledger.CompactedError{} }

func TestAReplicaWithoutTheLogSendsReadersElsewhere(t *testing.T) {
	withNode(t, func(n streamNode) {
		n.fill(0, 1, "a")
		_, err := n.page(emptied{}, kv.StreamReadOptions{})
		require.ErrorIs(n, err, kv.ErrStateLost)
		require.NotErrorIs(n, err, kv.ErrCompacted)
	})
}

func TestADamagedMessageIsReported(t *testing.T) {
	withNode(t, func(n streamNode) {
		n.fill(0, 200, "a")
		time.Sleep(time.Minute) // An idle log leaves memory.
		require.True(n, n.damage("data", body("a", 5)))
		_, err := n.page(n.ledger(), kv.StreamReadOptions{})
		var corrupt *ledger.CorruptionError
		require.ErrorAs(n, err, &corrupt)
	})
}

func TestClosingAStoreEndsAWaitingRead(t *testing.T) {
	withNode(t, func(n streamNode) {
		store, ended := n.cluster.Store(0), make(chan error)
		go func() {
			_, err := store.ReadStream(n.Context(), "a", kv.StreamReadOptions{Wait: time.Hour})
			ended <- err
		}()
		time.Sleep(time.Second)
		n.cluster.Stop(0)
		require.ErrorIs(n, <-ended, kv.ErrClosed)
	})
}

// damage changes the first byte of content in the segment below dir that holds it.
func (n streamNode) damage(dir string, content []byte) (done bool) {
	if path.Ext(dir) == ".seg" {
		f, err := n.fs.Open(dir)
		require.NoError(n, err)
		defer f.Close()
		b := make([]byte, segmentSize)
		read, _ := f.ReadAt(b, 0) // The file may be shorter.
		at := bytes.Index(b[:read], content)
		if at >= 0 {
			_, err = f.WriteAt([]byte{^content[0]}, int64(at))
			require.NoError(n, err)
		}
		return at >= 0
	}
	names, _ := n.fs.List(dir) // It may be another file.
	return slices.ContainsFunc(names, func(name string) bool { return n.damage(path.Join(dir, name), content) })
}
