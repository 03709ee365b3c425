package importer

import (
	"bytes"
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
	ErrNotSnapshot = errors.New("not a snapshot of an etcd")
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

// readSnapshot gives the newest revision of a snapshot.
func readSnapshot(ctx context.Context, path string) (c *content, err error) {
	if err := verifySnapshot(path); err != nil {
		return nil, err
	}
	// The hash holds for a database that was damaged before it was saved. bbolt then panics, or reads
	// outside of the mapped file.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, cause)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return nil, fmt.Errorf("opening the database: %w", err)
	}
	defer db.Close()
	c = &content{revision: 1, leases: map[model.LeaseID]time.Duration{}}
	return c, db.View(func(tx *bbolt.Tx) error {
		keys, leases, meta := tx.Bucket([]byte("key")), tx.Bucket([]byte("lease")), tx.Bucket([]byte("meta"))
		if keys == nil || leases == nil || meta == nil {
			return fmt.Errorf("%w: a bbolt database without the buckets key, lease and meta", ErrNotSnapshot)
		}
		if compacted := meta.Get([]byte("scheduledCompactRev")); len(compacted) == revisionBytes {
			c.revision = int64(binary.BigEndian.Uint64(compacted))
		}
		if err := leases.ForEach(c.addLease); err != nil {
			return err
		}
		return c.addKeys(ctx, keys)
	})
}

// verifySnapshot checks the kind of a file and the hash at its end.
func verifySnapshot(path string) error {
	const expected = `expected a file of "etcdctl snapshot save"`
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
		return fmt.Errorf(`%w: %s, not compressed; what was saved from LedgerKV is for "ledgerkv restore"`, ErrNotSnapshot, expected)
	}
	if info.Size()%blockBytes != sha256.Size {
		return fmt.Errorf("%w: it has no hash at its end, so it was cut off or copied from a data directory; %s", ErrDamaged, expected)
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

// addKeys adds the last change of each key, unless that is a delete.
func (c *content) addKeys(ctx context.Context, changes *bbolt.Bucket) error {
	seen := map[string]bool{}
	cursor := changes.Cursor()
	for revision, value := cursor.Last(); revision != nil && ctx.Err() == nil; revision, value = cursor.Prev() {
		item := &mvccpb.KeyValue{}
		if len(revision) < revisionBytes || proto.Unmarshal(value, item) != nil {
			return fmt.Errorf("%w: the change %x can't be decoded", ErrDamaged, revision)
		}
		c.revision = max(c.revision, int64(binary.BigEndian.Uint64(revision)))
		deleted := len(revision) > revisionBytes
		if !seen[string(item.Key)] && !deleted {
			c.items = append(c.items, item)
			if _, ok := c.leases[model.LeaseID(item.Lease)]; !ok {
				item.Lease = 0 // etcd, too, keeps a key whose lease is missing
			}
		}
		seen[string(item.Key)] = true
	}
	return ctx.Err()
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
