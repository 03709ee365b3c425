package pebble

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// sweepPoint is how far history has been removed: up to a revision, and the first changes of the next one.
// Only the revision is stored, because the blocks of those changes are removed with them.
type sweepPoint struct {
	revision statemachine.Revision
	changes  uint32
}

// sweepStored deletes the history that Pebble has up to a revision, until the batch has about limit bytes. It only
// deletes versions that were replaced or deleted by then, and no reader needs those.
func (f *fold) sweepStored(last statemachine.Revision, limit int) error {
	if f.swept.revision >= last {
		return nil
	}
	e := f.engine
	iter, err := e.store.db.NewIter(&pebble.IterOptions{
		LowerBound: e.ns.blockKey(f.swept.revision+1, f.swept.changes), UpperBound: e.ns.table(tableBlocks + 1),
	})
	if err != nil {
		return err
	}
	reached := sweepPoint{revision: last}
	for ok := iter.First(); ok; ok = iter.Next() {
		steps := f.deletes / foldStep
		var c change
		if c, err = f.sweepBlock(iter, last); err != nil || c.rev > last {
			break
		}
		if f.batch.Len() >= limit {
			reached = sweepPoint{c.rev - 1, c.sub + 1} // The revision may continue in the next block.
			break
		}
		if f.deletes/foldStep != steps {
			f.pacer.endStep()
		}
	}
	f.swept = reached
	return cmp.Or(err, iter.Close())
}

// sweepBlock sweeps the block at an iterator's position up to a revision, and returns the last change that it has read.
func (f *fold) sweepBlock(iter *pebble.Iterator, floor statemachine.Revision) (last change, err error) {
	record, err := iter.ValueAndErr()
	if err != nil {
		return change{}, err
	}
	block, err := readBlock(record)
	for ok := true; err == nil; {
		var c change
		if c, ok, err = block.next(); err != nil || !ok {
			break
		}
		last = c
		if c.rev > floor {
			return last, nil
		}
		if c.rev > f.swept.revision {
			err = f.sweepChange(c)
		}
	}
	if err != nil {
		return change{}, fmt.Errorf("key %s: %w", formattedKey(iter.Key()), err)
	}
	f.deletes++
	return last, f.batch.Delete(iter.Key(), nil)
}

// sweepChange removes the version that a change replaced, and the tombstone that a delete left.
func (f *fold) sweepChange(c change) error {
	if c.replaced != 0 {
		if err := f.deleteVersion(c.key, c.replaced); err != nil {
			return err
		}
	}
	if !c.deleted {
		return nil
	}
	return f.deleteVersion(c.key, c.rev)
}

func appendSwept(dst []byte, rev statemachine.Revision) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(rev))
}

// readSwept reads the revision up to which history has been swept.
func (ns namespace) readSwept(iter *pebble.Iterator) (statemachine.Revision, error) {
	key := ns.table(tableSwept)
	if !iter.SeekGE(key) || string(iter.Key()) != string(key) {
		return 0, iter.Error()
	}
	if len(iter.Value()) != 8 {
		return 0, fmt.Errorf("key %s: %w", formattedKey(key), errRecord)
	}
	return statemachine.Revision(binary.BigEndian.Uint64(iter.Value())), nil
}
