package importer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

var (
	// ErrNotSnapshot means that the file is not an etcd snapshot.
	ErrNotSnapshot = errors.New("not a snapshot of etcd")
	// ErrDamaged means that the file is an etcd database, but not a complete and intact snapshot.
	ErrDamaged = errors.New("the snapshot is damaged")
)

// A snapshot is a bbolt database of whole blocks, followed by its SHA-256. The bucket "key" has
// each change under its revision: main (8 bytes), '_', sub (8 bytes), and 't' if it is a delete.
const (
	blockBytes      = 512
	boltMagic       = 0xED0CDAED
	boltMagicOffset = 16
	revisionBytes   = 17
)

// mappedBytes is about how much of a snapshot is read before its memory mapping is released.
const mappedBytes = 16 << 20

// readSnapshot fills c with the newest revision of a snapshot.
func readSnapshot(ctx context.Context, path string, c *content) error {
	if err := verifySnapshot(path); err != nil {
		return err
	}
	err := view(path, func(tx *bbolt.Tx) (err error) {
		keys, leases, meta := tx.Bucket([]byte("key")), tx.Bucket([]byte("lease")), tx.Bucket([]byte("meta"))
		if keys == nil || leases == nil || meta == nil {
			return fmt.Errorf("%w: a bbolt database without the buckets key, lease and meta", ErrNotSnapshot)
		}
		if compacted := meta.Get([]byte("scheduledCompactRev")); len(compacted) == revisionBytes {
			c.revision = int64(binary.BigEndian.Uint64(compacted))
		}
		if c.accounts, err = snapshotAccounts(tx); err != nil {
			return err
		}
		return leases.ForEach(c.addLease)
	})
	// Each key's last change comes first.
	changes := newSorter(func(a, b change) int {
		return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(b.sequence, a.sequence))
	})
	defer changes.close()
	for next := []byte{}; next != nil && err == nil; err = cmp.Or(err, ctx.Err()) {
		err = view(path, func(tx *bbolt.Tx) (err error) {
			next, err = c.readChanges(tx.Bucket([]byte("key")), next, changes)
			return err
		})
	}
	if err != nil {
		return err
	}
	return c.addLatest(ctx, changes)
}

// view reads the database in a snapshot.
func view(path string, read func(*bbolt.Tx) error) (err error) {
	// The hash also matches if the database was damaged before it was saved. bbolt then panics, or
	// reads outside of the mapped file.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, cause)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return fmt.Errorf("opening the database: %w", err)
	}
	defer db.Close()
	return db.View(read)
}

// verifySnapshot checks the kind of a file and the hash at its end.
func verifySnapshot(path string) error {
	const expected = `expected a file from "etcdctl snapshot save"`
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%w: %s, found a directory, a pipe or a device", ErrNotSnapshot, expected)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var magic [4]byte
	if _, err := f.ReadAt(magic[:], boltMagicOffset); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if binary.NativeEndian.Uint32(magic[:]) != boltMagic {
		return fmt.Errorf(`%w: %s, not compressed; for a backup of LedgerKV, use "ledgerkv restore"`,
			ErrNotSnapshot, expected)
	}
	if info.Size()%blockBytes != sha256.Size {
		return fmt.Errorf("%w: it has no hash at its end, so it was cut off or copied from a data directory; %s",
			ErrDamaged, expected)
	}
	hash := sha256.New()
	if _, err := io.CopyN(hash, f, info.Size()-sha256.Size); err != nil {
		return err
	}
	want, err := io.ReadAll(f)
	if err != nil {
		return err
	}
	if got := hash.Sum(nil); !bytes.Equal(got, want) {
		return fmt.Errorf("%w: expected SHA-256 %x, found %x; save it again", ErrDamaged, want, got)
	}
	return nil
}

// readChanges adds about mappedBytes of changes to a sorter, starting at a revision. It returns the
// revision at which to continue, or nil at the end.
func (c *content) readChanges(bucket *bbolt.Bucket, from []byte, to *sorter) (next []byte, _ error) {
	cursor, read := bucket.Cursor(), 0
	for revision, value := cursor.Seek(from); revision != nil; revision, value = cursor.Next() {
		item := &mvccpb.KeyValue{}
		if len(revision) < revisionBytes || bytes.Compare(revision, from) < 0 || proto.Unmarshal(value, item) != nil {
			return nil, fmt.Errorf("%w: the change %x can't be decoded", ErrDamaged, revision)
		}
		if read >= mappedBytes {
			return append(bytes.Clone(from), 0), nil
		}
		from, read = revision, read+len(revision)+len(value)
		c.revision = max(c.revision, int64(binary.BigEndian.Uint64(revision)))
		change, err := c.spool(item)
		if len(revision) > revisionBytes {
			change.size = -1
		}
		if err = cmp.Or(err, to.add(change)); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// addLatest adds the last change of each key, unless that is a delete.
func (c *content) addLatest(ctx context.Context, changes *sorter) error {
	var previous []byte
	for change, err := range changes.sorted() {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		latest := previous == nil || !bytes.Equal(change.key, previous)
		previous = change.key
		if !latest || change.size < 0 {
			continue
		}
		if _, ok := c.leases[model.LeaseID(change.lease)]; !ok {
			change.lease = 0 // etcd, too, keeps a key whose lease is missing
		}
		if err := c.add(change); err != nil {
			return err
		}
	}
	return nil
}

// addLease adds a record of the bucket "lease": the id (8 bytes), and a protobuf message whose type
// only etcd's server module has.
func (c *content) addLease(id, record []byte) error {
	const ttlField = 2
	for len(id) == 8 {
		field, kind, n := protowire.ConsumeField(record)
		if n < 0 {
			break
		}
		if field == ttlField && kind == protowire.VarintType {
			seconds, _ := protowire.ConsumeVarint(record[protowire.SizeTag(field):])
			c.leases[model.LeaseID(binary.BigEndian.Uint64(id))] = leaseTTL(int64(seconds))
			return nil
		}
		record = record[n:]
	}
	return fmt.Errorf("%w: the lease %x can't be decoded", ErrDamaged, id)
}
