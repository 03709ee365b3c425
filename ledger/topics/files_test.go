package topics_test

import (
	"bytes"
	"context"
	"log/slog"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// produce appends and commits messages of a queue.
func (r *replica) produce(t *testing.T, q topics.Queue, from, to int64) {
	for i := from; i < to; i++ {
		r.append(t, 1, i, body(q, i, nil, 200))
	}
	r.flush(t)
	r.commit(r.l.Last().Index)
}

// indexFiles lists the files of an index.
func indexFiles(t *testing.T, fsys fs.FS) []string {
	names, err := fsys.List("topics")
	require.NoError(t, err)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".topics") })
}

func openIndex(t *testing.T, o topics.Options) *topics.Index {
	x, err := topics.Open(o)
	require.NoError(t, err)
	return x
}

// TestRecentPagesAreReadOnce: after a start, a page that was read stays in memory.
func TestRecentPagesAreReadOnce(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	r.produce(t, orders, 0, 1000)
	own, reads := disk.New(2), 0
	own.Before = func(op disk.Op) error {
		if op.Kind == disk.OpRead {
			reads++
		}
		return nil
	}
	o := indexOptions(r)
	o.FS = own
	x := openIndex(t, o)
	turn(t, x)
	require.NoError(t, x.Close())
	x = openIndex(t, o)
	defer x.Close()
	turn(t, x)
	readsOfAll := func() int {
		reads = 0
		for i := range int64(1000) {
			_, err := x.At(orders, i)
			require.NoError(t, err)
		}
		return reads
	}
	require.NotZero(t, readsOfAll())
	require.Zero(t, readsOfAll())
	x.AgeFiles()
	require.NotZero(t, readsOfAll())
}

// TestAFullDisk has the index go on in memory, then wait, and write its files once there is space.
func TestAFullDisk(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	own := disk.New(2)
	var lines bytes.Buffer
	o := indexOptions(r)
	o.FS, o.Logger = own, slog.New(slog.NewTextHandler(&lines, nil))
	x := openIndex(t, o)
	own.SetCapacity(1)
	r.produce(t, orders, 0, 250) // more than a file, less than two
	more, err := x.Turn()
	for more && err == nil {
		more, err = x.Turn()
	}
	require.ErrorIs(t, err, fs.ErrNoSpace)
	s := x.Status()
	require.ErrorIs(t, s.Err, fs.ErrNoSpace)
	require.Equal(t, 250, s.InMemory)
	_, err = x.At(orders, 249)
	require.NoError(t, err)

	r.produce(t, orders, 250, 3000)
	for range 20 {
		_, _ = x.Turn()
	}
	require.Less(t, x.Status().InMemory, 1200, "memory is bounded")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err = x.WaitIndexed(ctx, r.Applied())
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, fs.ErrNoSpace, "it says why")

	own.SetCapacity(0)
	turn(t, x)
	require.Equal(t, r.Applied(), x.Status().Indexed)
	require.NoError(t, x.Status().Err)
	require.NoError(t, x.Close())
	require.Equal(t, 1, strings.Count(lines.String(), "no file can be written"), "%s", lines.String())
	require.Equal(t, 1, strings.Count(lines.String(), "topic index: resumed"), "%s", lines.String())
}

// TestFilesOfAnotherLog has the index refuse what another log, or another Parse, has left.
func TestFilesOfAnotherLog(t *testing.T) {
	t.Parallel()
	own := disk.New(2)
	for n, topic := range []string{"orders", "payments", "payments"} {
		r := createReplica(t, ledgerOptions(disk.New(uint64(n))))
		r.produce(t, topics.Queue{Topic: topic}, 0, 1000)
		o := indexOptions(r)
		o.FS, o.Version = own, uint32(n/2)
		x := openIndex(t, o)
		turn(t, x)
		all, err := x.Queues("")
		require.NoError(t, err)
		require.Equal(t, []topics.Queue{{Topic: topic}}, all)
		require.NoError(t, x.Close())
		require.NotEmpty(t, indexFiles(t, own))
	}
}

// TestOnlyWhatIsMissingIsReadAgain removes one file of many, and counts what Parse is given.
func TestOnlyWhatIsMissingIsReadAgain(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	r.produce(t, orders, 0, 5000)
	o, parsed := indexOptions(r), 0
	o.Parse = func(b []byte, m *topics.Message) bool {
		parsed++
		return parse(b, m)
	}
	x := openIndex(t, o)
	turn(t, x)
	require.Equal(t, 5000, parsed)
	require.NoError(t, x.Close())
	files := indexFiles(t, r.opts.FS)
	require.Greater(t, len(files), 10)
	for _, gone := range []int{0, 5, len(files) - 1} {
		parsed = 0
		require.NoError(t, r.opts.FS.Remove(path.Join("topics", files[gone])))
		x = openIndex(t, o)
		turn(t, x)
		places, err := x.From(orders, 0, 10000, nil)
		require.NoError(t, err)
		require.Len(t, places, 5000)
		require.Less(t, parsed, 1500)
		require.NotZero(t, parsed)
		require.NoError(t, x.Close())
		files = indexFiles(t, r.opts.FS)
	}
}

// TestFilesGoWithTheLog trims the log.
func TestFilesGoWithTheLog(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	idle := topics.Queue{Topic: "idle"}
	r.produce(t, idle, 0, 10)
	r.produce(t, orders, 0, 5000)
	x := openIndex(t, indexOptions(r))
	turn(t, x)
	before := len(indexFiles(t, r.opts.FS))
	first, next, err := x.Range(idle)
	require.NoError(t, err)
	require.Equal(t, [2]int64{0, 10}, [2]int64{first, next})

	_, done, err := r.l.Trim(4000)
	require.NoError(t, err)
	require.True(t, done)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, x.WaitMessage(ended, idle, 0), context.Canceled, "a trimmed message ends no wait")
	first, next, err = x.Range(orders) // at once
	require.NoError(t, err)
	require.EqualValues(t, r.l.BaseID().Index-10, first)
	require.EqualValues(t, 5000, next)
	_, err = x.At(orders, first-1)
	require.ErrorIs(t, err, topics.ErrNotFound)
	all, err := x.Queues("")
	require.NoError(t, err)
	require.Equal(t, []topics.Queue{orders}, all)

	turn(t, x)
	require.Less(t, len(indexFiles(t, r.opts.FS)), before/2)
	require.Equal(t, 1, x.Status().Queues)
	require.NoError(t, x.Close())
}

// TestUnusableMessagesAreLeftOut feeds the index messages that no broker should write.
func TestUnusableMessagesAreLeftOut(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	for _, b := range [][]byte{
		body(orders, 5, nil, 0),
		body(orders, 5, nil, 0),              // again
		body(orders, 4, nil, 0),              // back
		body(topics.Queue{ID: 1}, 0, nil, 0), // no topic
		body(topics.Queue{Topic: "x", ID: -1}, 0, nil, 0),
		body(topics.Queue{Topic: "x"}, -1, nil, 0),
		body(orders, 6, nil, 0),
		nil, // no message
	} {
		r.append(t, 1, 0, b)
	}
	r.flush(t)
	r.commit(r.l.Last().Index)
	x := openIndex(t, indexOptions(r))
	turn(t, x)
	require.EqualValues(t, 5, x.Status().LeftOut)
	places, err := x.From(orders, 0, 10, nil)
	require.NoError(t, err)
	require.Len(t, places, 2)
	all, err := x.Queues("")
	require.NoError(t, err)
	require.Equal(t, []topics.Queue{orders}, all)
	require.NoError(t, x.Close())
}

// TestOneIndexADirectory opens a directory twice.
func TestOneIndexADirectory(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	x := openIndex(t, indexOptions(r))
	_, err := topics.Open(indexOptions(r))
	require.ErrorIs(t, err, fs.ErrLocked)
	require.NoError(t, x.Close())
	require.NoError(t, openIndex(t, indexOptions(r)).Close())
}

func TestOptionsAreChecked(t *testing.T) {
	t.Parallel()
	_, err := topics.Open(topics.Options{FileBytes: 1})
	for _, field := range []string{"Dir", "Log", "Parse", "FileBytes"} {
		require.ErrorContains(t, err, field)
	}
}

// TestMessagesComeDuringAWrite has the log grow in the middle of the writing of a file.
func TestMessagesComeDuringAWrite(t *testing.T) {
	t.Parallel()
	r := createReplica(t, ledgerOptions(disk.New(1)))
	own := disk.New(2)
	o := indexOptions(r)
	o.FS = own
	x := openIndex(t, o)
	r.produce(t, orders, 0, 300)
	came := 0
	own.Before = func(op disk.Op) error {
		if op.Kind == disk.OpDatasync && came == 0 {
			came++
			r.produce(t, orders, 300, 310)
			_, err := x.Turn()
			require.NoError(t, err)
		}
		return nil
	}
	turn(t, x)
	require.Equal(t, 1, came)
	require.Equal(t, 1, x.Status().Files)
	require.Equal(t, 10, x.Status().InMemory)
	places, err := x.From(orders, 0, 1000, nil)
	require.NoError(t, err)
	require.Len(t, places, 310)
	require.NoError(t, x.Close())
}
