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

// A mark is a file with an index or a revision up to which a replica is known to be committed.

// readMark returns the number in a mark, or 0 if the file is missing or damaged.
func readMark(path string) uint64 {
	b, err := os.ReadFile(path)
	if err != nil || len(b) < 8 {
		return 0
	}
	n := binary.LittleEndian.Uint64(b)
	if !slices.Equal(b, encodeMark(n)) {
		return 0
	}
	return n
}

// encodeMark returns the content of a mark: the number and its CRC-32, both little-endian.
func encodeMark(n uint64) []byte {
	b := binary.LittleEndian.AppendUint64(nil, n)
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// keepMark rewrites a mark whenever the group has applied more, until ctx is done or there is an error. It does not
// flush, because an older number is still true. A power failure only makes the newest writes wait for the master.
func keepMark(ctx context.Context, path string, group *node.Group, current func() (uint64, error)) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	for ended := error(nil); ; {
		applied := group.Applied() // first, or an entry that is applied meanwhile would be missed
		n, err := current()
		if err == nil {
			_, err = f.WriteAt(encodeMark(n), 0)
		}
		if err != nil || ended != nil {
			return errors.Join(err, ended)
		}
		ended = cmp.Or(group.WaitApplied(ctx, applied+1), ctx.Err())
	}
}
