package etcd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// snapshotPart is the number of snapshot bytes in one response.
const snapshotPart = 64 << 10

var errSnapshotOfStreams = status.Error(codes.FailedPrecondition,
	`etcdserver: the store has streams, whose messages and jobs a snapshot can't hold: back up everything with `+
		`"ledgerkv backup create", or only the keys with "ledgerkv backup --keys-only"; `+
		`if the majority is lost, "ledgerkv recover" keeps the streams`)

// Snapshot sends a backup of the store in the format that "ledgerkv restore" reads. As etcd's
// clients expect, it is sealed: padded to whole blocks, and followed by its SHA-256. It is buffered
// in a temporary file, because its length is sent first, and a slow client must not outlast the
// store's history.
//
// It fails if the store has streams: the file can't hold their jobs, and a script sees only the exit status.
//
// A member without a leader sends its own data, as etcd does. That file is marked as such.
func (m *maintenance) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	var file *os.File // It is created once the caller is allowed, and anew for each attempt.
	discard := func() {
		if file != nil {
			_ = file.Close() // Its content is no longer needed.
			_ = os.Remove(file.Name())
		}
	}
	defer discard()
	save := func(level *kv.ReadLevel, write func(context.Context, io.Writer) error) error {
		request := m.request(stream.Context(), service.OpBackup)
		request.Level = level
		request.Lasts = true
		return m.run(stream.Context(), &request, func(ctx context.Context) (err error) {
			discard()
			if file, err = os.CreateTemp("", "ledgerkv-snapshot-*.tmp"); err != nil {
				return fmt.Errorf("creating a temporary file for the snapshot: %w", err)
			}
			_ = os.Remove(file.Name()) // Unix keeps it until it is closed
			err = write(ctx, file)
			if errors.Is(err, backup.ErrStreams) {
				return errSnapshotOfStreams
			}
			return err
		})
	}
	err := save(&kv.Linearizable, m.store.Backup)
	if errors.Is(err, rpctypes.ErrGRPCNoLeader) && !requiresLeader(stream.Context()) && m.isSurvivor() {
		err = save(nil, m.backUpSurvivor)
	}
	if err != nil {
		return err
	}
	return sendSealed(file, stream)
}

// isSurvivor reports whether this replica is a member with data, and knows no leader.
func (m *maintenance) isSurvivor() bool {
	return m.group.Role().Leader == "" && !bridge.Group(m.group).Removed() && m.group.Ledger().Last().Index > 0
}

// replaying allows one replay at a time in the process, since each takes memory and space in $TMPDIR.
var replaying sync.Mutex

// backUpSurvivor writes the state after this replica's whole log. The running machine may lack
// acknowledged writes, because only a leader can determine that they are committed.
func (m *maintenance) backUpSurvivor(ctx context.Context, out io.Writer) error {
	if !replaying.TryLock() {
		return fmt.Errorf("%w: this node is already replaying its log for a snapshot", kv.ErrBusy)
	}
	defer replaying.Unlock()
	source, group := export.OfReplica(bridge.Group(m.group))
	defer source.Close()
	snapshot, err := source.Snapshot(ctx, group.Name)
	if err != nil {
		return err
	}
	source.Unconfirmed, group.Commit = true, m.group.Ledger().Last().Index
	store, err := replay.FromSource(ctx, source, group, snapshot)
	if err != nil {
		return err
	}
	defer store.Close()
	if err := store.Run(ctx, func(*ledger.Record) bool { return false }); err != nil {
		return err
	}
	all, _, err := replay.WriteBackup(ctx, store.Machine, out, false)
	if err == nil {
		m.opts.Logger.Warn("an etcd snapshot was taken without a majority; it may lack acknowledged writes, "+
			`and have some that were never committed; see docs/operations/recovery.md, "The majority is lost"`,
			"revision", all.Revision)
	}
	return err
}

// sendSealed sends a file up to its current offset, and then its seal.
func sendSealed(file *os.File, stream pb.Maintenance_SnapshotServer) error {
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
		_, _ = sum.Write(part) // never fails
		left -= int64(len(part))
		if err := stream.Send(&pb.SnapshotResponse{
			RemainingBytes: uint64(left + backup.SealBlock - length%backup.SealBlock), Blob: part,
		}); err != nil {
			return err
		}
	}
	return stream.Send(&pb.SnapshotResponse{Blob: backup.Seal(length, sum)})
}
