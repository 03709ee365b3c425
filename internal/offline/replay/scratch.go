package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// scratch is a Pebble database in a temporary directory.
type scratch struct {
	dir   string
	claim *memlimit.Claim
	// engines is an interface so that importers don't compile Pebble's generic types.
	engines interface {
		Stop()
		Waits() error
		Drop(group, epoch uint64) error
		Close() error
	}
	// epoch is that of the newest machine.
	epoch uint64
	// guarded ends when the replay has to stop, and guard is the goroutine that stops the engine then.
	guarded context.Context
	stop    context.CancelCauseFunc
	guard   sync.WaitGroup
}

func newScratch(ctx context.Context) (_ *scratch, err error) {
	s := new(scratch)
	if s.dir, err = os.MkdirTemp("", "ledgerkv-replay-"); err != nil {
		return nil, fmt.Errorf("creating a temporary directory for the replay; set TMPDIR to a writable one: %w", err)
	}
	engines, err := pebble.Open(s.database(), s.claimMemory())
	if err != nil {
		s.claim.Release()
		if errors.Is(err, statemachine.ErrNoSpace) {
			err = needsSpace(err)
		}
		return nil, errors.Join(err, s.removeFiles())
	}
	s.engines = engines
	s.guarded, s.stop = context.WithCancelCause(ctx)
	s.guard.Go(s.failOnFullDisk)
	return s, nil
}

// database is one level down, because os.RemoveAll reads the parent, and TMPDIR may not allow that.
func (s *scratch) database() string { return filepath.Join(s.dir, "state") }

func (s *scratch) removeFiles() error {
	return errors.Join(os.RemoveAll(s.database()), os.RemoveAll(s.dir))
}

// claimMemory sizes the database from what the process's budget has left, as a node does.
func (s *scratch) claimMemory() pebble.Options {
	budget := memlimit.BudgetFor(0)
	limits := budget.Limits()
	opts := pebble.Options{MergeBytes: limits.Heap() / 16}
	s.claim = budget.Claim(limits.Total(), func(free int64) memlimit.Amount {
		if free > 0 { // A replay often follows a large delete, whose values are no longer data but still on the heap.
			free = max(min(free, limits.Total()-2*memlimit.LiveHeap()), 1)
		}
		opts.CacheBytes = memlimit.DefaultCache(free)
		opts.MemTableBytes = memlimit.DefaultMemTable(free, 1<<20)
		return memlimit.OfPebble(opts.CacheBytes, opts.MemTableBytes)
	})
	return opts
}

// newMachine returns an empty machine.
func (s *scratch) newMachine() (*kvmachine.Machine, error) {
	s.epoch++
	engine, err := s.engines.(*pebble.Store).Engine(1, s.epoch)
	if err != nil {
		return nil, err
	}
	return kvmachine.NewMachine(engine), nil
}

// failOnFullDisk stops the engine, which would otherwise wait for space indefinitely.
func (s *scratch) failOnFullDisk() {
	defer s.engines.Stop()
	for clock.Sleep(s.guarded, time.Second) == nil {
		if err := s.engines.Waits(); err != nil {
			s.stop(needsSpace(err))
		}
	}
}

func needsSpace(err error) error {
	return fmt.Errorf("the replay needs space for the whole store; set TMPDIR to a larger disk: %w", err)
}

// explain replaces the error of a stopped engine with the reason why it was stopped.
func (s *scratch) explain(err error) error {
	if err == nil {
		return nil
	}
	return cmp.Or(context.Cause(s.guarded), err)
}

// close closes the machine that is still open, if any, and deletes the database.
func (s *scratch) close(m *kvmachine.Machine) {
	s.stop(nil)
	s.guard.Wait()
	if m != nil {
		_ = m.Close()
	}
	for epoch := range s.epoch { // Otherwise Close would write what they hold.
		_ = s.engines.Drop(1, epoch+1)
	}
	_ = s.engines.Close()
	s.claim.Release()
	_ = s.removeFiles()
}
