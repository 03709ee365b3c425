package config

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// HighestFormat is the highest entry format that this release supports. An entry format is a
// version number that determines which kinds of entries a Raft log can contain. Each group's log
// records which format is active (docs/internals/format.md, "Format entries").
const HighestFormat = datadir.HighestFormat

// ProtocolVersion is the lowest version of the node-to-node protocol that this release supports.
// It is that of the previous release. Nodes can only connect if they have a version in common.
const ProtocolVersion = transport.ProtocolVersion

const (
	// HighestProtocol is the newest version of the peer protocol that this program speaks.
	HighestProtocol = 14
	// UploadProtocol is the first one whose nodes read catalog format 5.
	UploadProtocol = 14
)
