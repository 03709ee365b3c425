package dragonboat

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/table"
)

// versions is a statemachine.IOnDiskStateMachine that adds a record to Pebble for each put, and never removes one.
// A record's key is the length of the put's key, that key, and the inverted index of the entry. So the latest
// version sorts first.
type versions struct {
	dir     string
	applied atomic.Uint64 // index of the last entry that was applied

	mu sync.RWMutex // The library may call Lookup during and after Close.
	db *pebble.DB
}

// appliedKey holds the applied index. It sorts after all versions, so a partly restored snapshot doesn't count.
var appliedKey = bytes.Repeat([]byte{0xff}, binary.MaxVarintLen64)

// appendPrefix appends what all versions of a key begin with.
func appendPrefix(to, key []byte) []byte {
	return append(binary.AppendUvarint(to, uint64(len(key))), key...)
}

// prefixLength makes Pebble's Bloom filters ignore the index. Pebble also passes it shortened keys.
func prefixLength(record []byte) int {
	length, n := binary.Uvarint(record)
	if n <= 0 || length > uint64(len(record)-n) {
		return len(record)
	}
	return n + int(length)
}

// nextPrefix appends the prefix that follows another, which lets Pebble skip a key's old versions.
func nextPrefix(to, prefix []byte) []byte {
	to = append(to, prefix...)
	for i := len(to) - 1; i >= len(to)-len(prefix); i-- {
		to[i]++
		if to[i] != 0 {
			break
		}
	}
	return to
}

// pebbleOptions follow the defaults of LedgerKV's engine.
func pebbleOptions() *pebble.Options {
	const cache, memTable, memTables = 80 << 20, 8 << 20, 4
	comparer := *pebble.DefaultComparer
	comparer.Name = "versions"
	comparer.Split = prefixLength
	comparer.ImmediateSuccessor = nextPrefix
	o := &pebble.Options{
		Comparer:                    &comparer,
		Logger:                      quietLogger{pebble.DefaultLogger},
		DisableWAL:                  true,                       // The Raft log is the durable copy.
		CacheSize:                   cache + memTables*memTable, // Pebble subtracts the memtables.
		MemTableSize:                memTable,
		MemTableStopWritesThreshold: memTables,
		L0CompactionThreshold:       16,
		L0StopWritesThreshold:       1000,
		FormatMajorVersion:          pebble.FormatTableFormatV6,
	}
	for i := range 3 {
		o.TargetFileSizes[i] = 8 << 20
	}
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	return o
}

// quietLogger logs only errors.
type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}

func (v *versions) Open(<-chan struct{}) (applied uint64, err error) {
	if v.db, err = pebble.Open(v.dir, pebbleOptions()); err != nil {
		return 0, fmt.Errorf("dragonboat: opening Pebble in %s: %w", v.dir, err)
	}
	err = v.loadApplied()
	return v.applied.Load(), err
}

func (v *versions) loadApplied() error {
	value, closer, err := v.db.Get(appliedKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	v.applied.Store(binary.BigEndian.Uint64(value))
	return closer.Close()
}

func (v *versions) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	batch := v.db.NewBatch()
	defer batch.Close()
	var record []byte
	for _, e := range entries {
		err := table.EachPair(e.Cmd, func(key, value []byte) error {
			record = binary.BigEndian.AppendUint64(appendPrefix(record[:0], key), ^e.Index)
			return batch.Set(record, value, nil)
		})
		if err != nil {
			return nil, err
		}
	}
	last := entries[len(entries)-1].Index
	if err := batch.Set(appliedKey, binary.BigEndian.AppendUint64(nil, last), nil); err != nil {
		return nil, err
	}
	if err := batch.Commit(pebble.NoSync); err != nil {
		return nil, err
	}
	v.applied.Store(last)
	return entries, nil
}

// keyRange asks for the first keys from one on. Shorter keys sort first.
type keyRange struct {
	from  []byte
	limit int
}

// Lookup returns a copy of the latest version of a key, which is a []byte. For a keyRange it returns a []pair.
func (v *versions) Lookup(query any) (any, error) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if v.db == nil {
		return nil, pebble.ErrClosed
	}
	if r, ok := query.(keyRange); ok {
		return v.scan(r)
	}
	it, err := v.db.NewIter(nil)
	if err != nil {
		return nil, err
	}
	var value []byte
	if it.SeekPrefixGE(appendPrefix(nil, query.([]byte))) {
		value = bytes.Clone(it.Value())
	}
	return value, it.Close()
}

func (v *versions) scan(r keyRange) ([]pair, error) {
	it, err := v.db.NewIter(&pebble.IterOptions{UpperBound: appliedKey})
	if err != nil {
		return nil, err
	}
	pairs := make([]pair, 0, r.limit)
	for ok := it.SeekGE(appendPrefix(nil, r.from)); ok && len(pairs) < r.limit; ok = it.NextPrefix() {
		record := it.Key()
		length, n := binary.Uvarint(record)
		pairs = append(pairs, pair{bytes.Clone(record[n:][:length]), bytes.Clone(it.Value())})
	}
	return pairs, it.Close()
}

// Sync writes the memtables, so that the library can shorten its log.
func (v *versions) Sync() error { return v.db.Flush() }

func (v *versions) PrepareSnapshot() (any, error) { return v.db.NewIter(nil) }

// pair is a record in a snapshot, or a key and its value in a range.
type pair struct{ Key, Value []byte }

// SaveSnapshot is called only for a replica that needs entries which the log no longer has.
func (v *versions) SaveSnapshot(prepared any, w io.Writer, _ <-chan struct{}) error {
	it := prepared.(*pebble.Iterator)
	out := gob.NewEncoder(w)
	var err error
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = out.Encode(pair{it.Key(), it.Value()})
	}
	return errors.Join(err, it.Close())
}

// RecoverFromSnapshot need not delete anything, because a later state has all the records of an earlier one.
func (v *versions) RecoverFromSnapshot(r io.Reader, _ <-chan struct{}) error {
	in := gob.NewDecoder(r)
	for {
		var p pair
		err := in.Decode(&p)
		if errors.Is(err, io.EOF) {
			return errors.Join(v.Sync(), v.loadApplied())
		}
		if err != nil {
			return fmt.Errorf("dragonboat: expected a record of a snapshot: %w", err)
		}
		if err := v.db.Set(p.Key, p.Value, pebble.NoSync); err != nil {
			return err
		}
	}
}

func (v *versions) Close() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.db == nil {
		return nil
	}
	err := errors.Join(v.Sync(), v.db.Close())
	v.db = nil
	return err
}
