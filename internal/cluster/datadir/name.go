package datadir

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// NodeName returns the name in a directory's node file, or else a new name made of 48 random bits. If the file
// can't be read, opening the node reports that and changes nothing.
func NodeName(fsys fs.FS, dir string, random uint64) raft.NodeID {
	if id, err := ReadIdentity(fsys, dir); err == nil {
		return id.Node
	}
	return raft.NodeID(fmt.Sprintf("n%012x", random>>16))
}
