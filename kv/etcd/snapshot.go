package etcd

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ledgerkv/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/internal/service"
	"github.com/ledgerkv/ledgerkv/kv"
)

// snapshotPart is how much of a snapshot a response has.
const snapshotPart = 64 << 10

// Snapshot sends a backup of the store, as ledgerkv restore reads it, with the seal that etcd's
// clients expect: whole blocks, and their SHA-256. It is kept in a temporary file meanwhile, as its
// length has to be told first, and a slow client must not outlast the store's history.
func (m *maintenance) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	request := m.request(stream.Context(), service.OpBackup)
	request.Level = &kv.Linearizable
	var file *os.File // It is created once the caller is allowed, and anew for each attempt.
	discard := func() {
		if file != nil {
			_ = file.Close() // nothing in it is of use any more
			_ = os.Remove(file.Name())
		}
	}
	defer discard()
	err := m.run(stream.Context(), &request, func(ctx context.Context) (err error) {
		discard()
		if file, err = os.CreateTemp("", "ledgerkv-snapshot-*.tmp"); err != nil {
			return fmt.Errorf("making a temporary file for the snapshot: %w", err)
		}
		_ = os.Remove(file.Name()) // Unix keeps it until it is closed
		return m.store.Backup(ctx, file)
	})
	if err != nil {
		return err
	}
	length, err := file.Seek(0, io.SeekCurrent)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	sum := sha256.New()
	for left := length; left > 0; {
		part := make([]byte, min(left, snapshotPart)) // Send keeps it
		if _, err := io.ReadFull(file, part); err != nil {
			return err
		}
		_, _ = sum.Write(part) // which never fails
		left -= int64(len(part))
		if err := stream.Send(&pb.SnapshotResponse{RemainingBytes: uint64(left + backup.SealBlock - length%backup.SealBlock), Blob: part}); err != nil {
			return err
		}
	}
	return stream.Send(&pb.SnapshotResponse{Blob: backup.Seal(length, sum)})
}
