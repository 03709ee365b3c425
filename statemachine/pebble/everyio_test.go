package pebble_test

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

var everyIO = flag.Int64("io.every", tier.Pick[int64](96, 24),
	"TestNoFailedIOEndsTheProcess fails every n-th I/O; 1 for all")

// nth fails I/Os from one on, the closing of files apart.
type nth struct {
	at, n int64
	err   error
	count atomic.Int64
	op    atomic.Pointer[errorfs.Op]
}

func (n *nth) MaybeError(op errorfs.Op) error {
	if op.Kind == errorfs.OpFileClose {
		return nil
	}
	if i := n.count.Add(1); i < n.at || i >= n.at+n.n {
		return nil
	}
	n.op.CompareAndSwap(nil, &op)
	return n.err
}

func (n *nth) String() string { return fmt.Sprintf("I/O %d", n.at) }

// lifetime opens a store, writes, flushes, compacts, reads, drops and closes, twice. durable is
// what was said to be on the disk. It ends at the first error but for those that pass, after which
// it goes on.
func lifetime(t *testing.T, fs vfs.FS) (durable statemachine.Index, err error) {
	again := func(do func() error) error {
		err := do()
		for errors.Is(err, pebble.ErrNoSpace) {
			err = do()
		}
		return err
	}
	for range 2 {
		s, err := pebble.Open(testDir, pebble.Options{FS: fs, MemTableBytes: 64 << 10, Logger: quiet()})
		if err != nil {
			return durable, err
		}
		err = func() error {
			var e *pebble.Engine
			if err := again(func() (err error) { e, err = s.Engine(1, 1); return err }); err != nil {
				return err
			}
			for n := range 6 {
				if err := put(t, e, fmt.Sprint("key-", n%3), make([]byte, 30<<10)); err != nil {
					return err
				}
				if err := again(e.Flush); err != nil {
					return err
				}
				durable = e.Durable()
			}
			return again(func() error { return s.Drop(2, 2) })
		}()
		if err = errors.Join(err, s.Close()); err != nil && !errors.Is(err, pebble.ErrNoSpace) {
			return durable, err
		}
	}
	return durable, nil
}

// TestNoFailedIOEndsTheProcess: each I/O of a store's life fails in turn. Callers get an error, or
// at worst a delay, and durable data survives. A panic would end this test with the process.
func TestNoFailedIOEndsTheProcess(t *testing.T) {
	t.Parallel()
	count := &nth{}
	_, err := lifetime(t, errorfs.Wrap(vfs.NewMem(), count))
	require.NoError(t, err)
	t.Logf("%d I/Os", count.count.Load())
	r := seeded(t)
	for _, f := range []struct {
		errno syscall.Errno
		n     int64
	}{{syscall.EIO, 1}, {syscall.EIO, math.MaxInt32}, {syscall.ENOSPC, 1}, {syscall.EMFILE, 4}} {
		for at := 1 + r.Int64N(*everyIO); at <= count.count.Load(); at += *everyIO {
			t.Run(fmt.Sprintf("%d %v %d", at, f.errno, f.n), func(t *testing.T) {
				t.Parallel()
				fault, mem := &nth{at: at, n: f.n, err: f.errno}, vfs.NewCrashableMem()
				durable, err := lifetime(t, errorfs.Wrap(mem, fault))
				if err != nil {
					require.ErrorIs(t, err, f.errno, "%v", fault.op.Load())
				}
				s := openAt(t, mem.CrashClone(vfs.CrashCloneCfg{}), 0)
				require.GreaterOrEqual(t, engine(t, s, 1, 1).Applied(), durable, "%v", fault.op.Load())
			})
		}
	}
}
