package standby

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"slices"

	"github.com/ledgerkv/ledgerkv/node"
)

// Log is a slave's replica of the commit log. After a restart only a leader can tell a replica which of its entries
// are committed, and a slave's master may be down. So Log keeps that index in a file.
type Log struct {
	*node.Group
	path string
	// earlier is the last entry that an earlier run has applied.
	earlier node.Index
}

// OpenLog reads the file at path. If it is missing or damaged, the log waits for the master.
func OpenLog(group *node.Group, path string) *Log {
	l := &Log{Group: group, path: path}
	if b, err := os.ReadFile(path); err == nil && len(b) >= 8 {
		index := node.Index(binary.LittleEndian.Uint64(b))
		if slices.Equal(b, encodeIndex(index)) {
			l.earlier = min(index, group.Synced()) // A repair may have shortened the log.
		}
	}
	return l
}

// encodeIndex returns the content of the file: the index and its CRC-32, both little-endian.
func encodeIndex(index node.Index) []byte {
	b := binary.LittleEndian.AppendUint64(nil, uint64(index))
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// Applied returns the last entry that is known to be committed, and durable on this replica.
func (l *Log) Applied() node.Index { return max(l.earlier, l.Group.Applied()) }

// Record keeps the file current until ctx is done or there is an error. It does not flush, because an older index is
// still true. A power failure only makes the newest messages wait for the master.
func (l *Log) Record(ctx context.Context) error {
	f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	for ended := error(nil); ; {
		applied := l.Applied()
		if _, err := f.WriteAt(encodeIndex(applied), 0); err != nil || ended != nil {
			return errors.Join(err, ended)
		}
		ended = cmp.Or(l.WaitApplied(ctx, applied+1), ctx.Err())
	}
}
