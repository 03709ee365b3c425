package hashiraft

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/table"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

var bucket = []byte("items")

// boltMachine is a state machine in a bbolt file. The Raft log is its write-ahead log, so commits
// are not flushed.
type boltMachine struct{ db *bbolt.DB }

// openBolt creates an empty state machine. It discards an existing file, which a power cut may have
// damaged: the library restores its latest snapshot and replays the log at every start.
func openBolt(path string) (*boltMachine, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{
		NoSync: true, NoGrowSync: true, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType,
		InitialMmapSize: min(16<<30, math.MaxInt/2), // Remapping would wait for every reader.
	})
	if err != nil {
		return nil, err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket(bucket)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &boltMachine{db}, nil
}

func (m *boltMachine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// ApplyBatch applies all entries in one transaction, and returns its error or nil for each.
func (m *boltMachine) ApplyBatch(entries []*raft.Log) []any {
	err := m.db.Update(func(tx *bbolt.Tx) error {
		items := tx.Bucket(bucket)
		for _, entry := range entries {
			if entry.Type != raft.LogCommand {
				continue
			}
			if err := table.EachPair(entry.Data, items.Put); err != nil {
				return err
			}
		}
		return nil
	})
	responses := make([]any, len(entries))
	for i := range responses {
		responses[i] = err
	}
	return responses
}

// get copies the value into the caller's buffer, because it is valid only in its transaction.
func (m *boltMachine) get(op *load.Op) (done load.Done, err error) {
	err = m.db.View(func(tx *bbolt.Tx) error {
		if value := tx.Bucket(bucket).Get(op.Key); value != nil {
			op.Buffer = append(op.Buffer[:0], value...)
			done = load.Done{Items: 1, Bytes: len(value)}
		}
		return nil
	})
	return done, err
}

func (m *boltMachine) Snapshot() (raft.FSMSnapshot, error) {
	tx, err := m.db.Begin(false)
	return boltSnapshot{tx}, err
}

// Restore replaces all keys in one transaction.
func (m *boltMachine) Restore(from io.ReadCloser) error {
	command, err := io.ReadAll(from)
	if err = errors.Join(err, from.Close()); err != nil {
		return err
	}
	return m.db.Update(func(tx *bbolt.Tx) error {
		if err := tx.DeleteBucket(bucket); err != nil {
			return err
		}
		items, err := tx.CreateBucket(bucket)
		if err != nil {
			return err
		}
		return table.EachPair(command, items.Put)
	})
}

func (m *boltMachine) close() error { return m.db.Close() }

// boltSnapshot is a read transaction. It is stored as one command that puts every key.
type boltSnapshot struct{ tx *bbolt.Tx }

func (s boltSnapshot) Persist(sink raft.SnapshotSink) error {
	out := bufio.NewWriterSize(sink, 1<<16)
	err := s.tx.Bucket(bucket).ForEach(func(key, value []byte) error {
		_, err := out.Write(table.Put(key, value))
		return err
	})
	if err = errors.Join(err, out.Flush()); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (s boltSnapshot) Release() { _ = s.tx.Rollback() } // A read transaction has nothing to lose.
