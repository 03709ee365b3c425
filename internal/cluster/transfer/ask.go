package transfer

import (
	"github.com/ledgerkv/ledgerkv/raft"
)

// Ask returns a [Frame] that asks a peer for a snapshot. The argument least is the lowest log index
// at which the snapshot may end. The peer may respond by offering a snapshot (see [Offer]). The
// frame is not retried automatically, so resend it until a snapshot arrives.
func Ask(to raft.NodeID, group raft.GroupID, least raft.Index) Frame {
	return Frame{To: to, Head: appendFrame(nil, message{kind: frameAsk, group: group, least: least})}
}

// Asked decodes the Head of a [Frame] that [Ask] created. For a frame of any other type, the result
// "asked" is false. Asked returns ErrFrame if the frame is a malformed request for a snapshot.
func Asked(head []byte) (group raft.GroupID, least raft.Index, asked bool, err error) {
	if len(head) < 2 || frameType(head[1]) != frameAsk {
		return 0, 0, false, nil
	}
	m, err := decodeFrame(head)
	return m.group, m.least, true, err
}
