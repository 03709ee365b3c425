package kvmachine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// deleteChunk is how many keys of a range are collected before they are deleted: a batch must not
// be written to while it is iterated over.
const deleteChunk = 256

// maxResultBytes limits the memory for the results of transactions in one call of Machine.Apply.
// Later transactions are applied, too, but return errNotReturned.
const maxResultBytes = 64 << 20

var errNotReturned = fmt.Errorf("%w: the transaction was carried out, "+
	"but what others returned at the same time left no memory for its results", node.ErrUncertain)

// applier applies the entries of one call of Machine.Apply.
type applier struct {
	machine      *Machine
	batch        statemachine.Batch
	leases       *leaseTable
	access       *atomic.Pointer[access.State]
	quotas       *quotaTable
	reservations *reservationQueue
	streams      *streamTable
	// entry is the one that is being applied.
	entry *statemachine.Entry
	// packed is that entry while it is a put of a pack.
	packed statemachine.Entry
	// revision and compacted are those of the store after the last applied entry.
	revision  statemachine.Revision
	compacted statemachine.Revision
	// advanced is true once the current command has begun its revision.
	advanced bool
	// raised is set if the revision was raised since the last commit.
	raised bool
	// noWaiter is true if the command's result is not needed.
	noWaiter bool
	// format is the active entry format at the current entry.
	format uint32
	// written is the number of bytes added to the history since the last commit.
	written uint64
	// netKeys is the number of keys created since the last commit, less those deleted.
	netKeys int64
	// changes are those since the last commit, or nil if there are no watchers.
	changes *watch.Changes
	// returned is the size of the transactions' results in bytes.
	returned int
	command  command
	// prefetcher is the engine, if it supports prefetching. upcoming is a buffer for the keys.
	prefetcher prefetcher
	upcoming   [][]byte
}

// apply applies one entry. A refused command changes nothing and has the reason as its result; err
// is the engine's.
func (s *applier) apply(e *statemachine.Entry, result *statemachine.Result) (err error) {
	*result = statemachine.Result{}
	s.advanced, s.noWaiter, s.format = false, e.Unheard || s.returned > maxResultBytes, e.Format
	s.entry = e
	c := &s.command
	revision, data := s.revision, any(nil)
	if refusal := c.decode(e.Body, e.Format); refusal != nil {
		data = refusal
	} else if c.kind == commandPack {
		return s.applyPack(e, result)
	} else if version := s.access.Load().Version; c.session.Allowed > 0 && c.session.Allowed != version+1 {
		data = accessChanged(c.session.Allowed-1, version)
	} else if outdated, failure := s.outdatedFor(c); failure != nil {
		return failure
	} else if outdated {
		data = leaseChanged()
	} else if c.session.ID != 0 {
		revision, data, err = s.once()
	} else if s.backlogged() {
		data = errBacklog
	} else {
		data, err = s.execute()
		revision = s.revision
	}
	if err != nil {
		return err
	}
	// A lease without keys, such as the session that Close revokes, would just expire after a restore.
	keyless := c.kind == commandRevoke && !s.advanced
	if c.kind != commandRenew && c.kind != commandClock && !keyless {
		s.noteChange()
	}
	if s.noWaiter && !e.Unheard && data == nil && c.kind == commandTxn {
		data = errNotReturned
	}
	result.Value, result.Data = uint64(revision), data
	return nil
}

// noteChange records the current entry for LastChange and Indexer.LastWrite.
func (s *applier) noteChange() {
	s.machine.lastChange.Store(uint64(s.entry.Index))
	if kind := s.command.kind; kind != commandIndex && kind != commandCopy && kind != commandMove {
		s.machine.lastWrite.Store(uint64(s.entry.Index))
	}
}

// execute executes the current command.
func (s *applier) execute() (data any, err error) {
	c := &s.command
	switch c.kind {
	case commandCompact:
		return s.compact(statemachine.Revision(c.revision))
	case commandRaise:
		return nil, s.raise(statemachine.Revision(c.revision))
	case commandSettings:
		return s.recordSettings(c.member, c.settings)
	case commandTxn:
		return s.txn(&c.txn)
	case commandPut:
		if refusal, err := s.refuseLeases(c.op); refusal != nil || err != nil {
			return refusal, err
		}
		if refusal, err := s.refuseQuota(c.op); refusal != nil || err != nil {
			return refusal, err
		}
		return nil, s.put(&c.op)
	case commandIndex:
		return s.index(&c.index)
	case commandCopy, commandMove:
		s.move(c.moved)
		return nil, nil
	case commandConsumed:
		return nil, s.removeConsumed(c.consumed)
	case commandAccess:
		return s.changeAccess(c)
	case commandGrant, commandRenew, commandRevoke, commandClock:
		return s.leaseCommand(c)
	}
	deleted, next, err := s.delete(&c.op, kvlimit.MaxDeleteKeys)
	switch {
	case deleted == 0 || err != nil:
		return nil, err
	case next != nil:
		return DeletedPart{Keys: deleted, Next: next}, nil
	}
	return Deleted(deleted), nil
}

// write starts a new revision with the command's first change.
func (s *applier) write() {
	if !s.advanced {
		s.advanced = true
		s.revision = s.batch.Advance()
	}
}

func (s *applier) put(op *model.Op) error {
	s.write()
	s.written += uint64(VersionBytes + len(op.Key) + len(op.Value))
	if err := s.account(op.Key, len(op.Value)); err != nil {
		return err
	}
	if err := s.bind(op.Key, op.Lease); err != nil {
		return err
	}
	item, err := s.batch.Put(op.Key, op.Value, uint64(op.Lease))
	if err != nil {
		return err
	}
	if item.Version == 1 {
		s.netKeys++
		s.machine.live += uint64(VersionBytes + len(op.Key) + len(op.Value))
		s.machine.tally.noteCreate(uint64(VersionBytes + len(op.Key) + len(op.Value)))
	}
	s.changes.Put(op.Key, op.Value, item)
	return nil
}

// delete executes a delete or delete range, and stops after most keys. next is where the rest
// begins, or nil if nothing is left.
func (s *applier) delete(op *model.Op, most uint64) (deleted uint64, next []byte, err error) {
	if op.Kind == model.OpDeleteRange {
		from, to := op.Range.Bounds()
		return s.deleteRange(from, to, most)
	}
	size, err := s.size(op.Key)
	if size < 0 || err != nil {
		return 0, nil, err
	}
	s.machine.tally.noteDelete(len(op.Key)+size, s.revision)
	return 1, nil, s.remove(op.Key)
}

// remove deletes an existing key.
func (s *applier) remove(key []byte) error {
	s.write()
	s.written += uint64(VersionBytes + len(key))
	if err := s.account(key, -1); err != nil {
		return err
	}
	if err := s.bind(key, 0); err != nil {
		return err
	}
	if _, err := s.batch.Delete(key); err != nil {
		return err
	}
	s.netKeys--
	s.changes.Delete(key, s.revision)
	return nil
}

// deleteRange deletes the keys in [from, to), and stops after most keys, which is a multiple of
// deleteChunk.
func (s *applier) deleteRange(from, to []byte, most uint64) (deleted uint64, next []byte, err error) {
	for deleted < most {
		keys, err := s.keys(from, to)
		if err != nil {
			return deleted, nil, err
		}
		for _, key := range keys {
			if err := s.remove(key); err != nil {
				return deleted, nil, err
			}
		}
		deleted += uint64(len(keys))
		if len(keys) < deleteChunk {
			return deleted, nil, nil
		}
		from = append(keys[len(keys)-1], 0)
	}
	return deleted, from, nil
}

// keys returns the first keys in [from, to), at most deleteChunk, and counts them as deleted.
func (s *applier) keys(from, to []byte) ([][]byte, error) {
	if isEmpty(from, to) {
		return nil, nil
	}
	var keys [][]byte
	err := s.batch.Range(from, to, func(item statemachine.Item) bool {
		keys = append(keys, bytes.Clone(item.Key))
		s.machine.tally.noteDelete(len(item.Key)+len(item.Value), s.revision)
		return len(keys) < deleteChunk
	})
	return keys, err
}

// compact makes revisions below revision unreadable. Repeating it changes nothing.
func (s *applier) compact(revision statemachine.Revision) (data any, err error) {
	if revision > s.revision {
		return &model.RevisionError{
			Asked: model.Revision(revision), Bound: model.Revision(s.revision),
			Err: model.ErrFutureRevision,
		}, nil
	}
	// An engine may have stored a part of a later compaction with this state. That entry is committed, and its revision
	// is higher, so it sets oldestAttribute as on the other replicas. No result may depend on s.compacted.
	if revision <= s.compacted {
		return nil, nil
	}
	s.compacted = revision
	if tally := &s.machine.tally; revision > tally.deletedSince {
		tally.deleting = 0
	}
	if _, ok := s.batch.(statemachine.AttributeBatch); !ok || s.format < FormatLeases {
		return nil, s.batch.Compact(revision)
	}
	// The changes of the revision itself are kept, so that a watch can begin at it.
	if err := s.batch.Compact(revision - 1); err != nil {
		return nil, err
	}
	return nil, setAttribute(s.batch, []byte{oldestAttribute}, binary.LittleEndian.AppendUint64(nil, uint64(revision)))
}

// isEmpty reports whether no key can be in [from, to).
func isEmpty(from, to []byte) bool { return to != nil && bytes.Compare(from, to) >= 0 }
