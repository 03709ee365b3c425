package kvmachine

import (
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// IsCommand reports whether the body of an entry is a valid command of a store.
func IsCommand(body []byte) bool {
	var c command
	return c.decode(body, node.HighestFormat) == nil
}

// RaisesTo returns the floor to which an entry raises the revision, or 0 if it is another command.
func RaisesTo(body []byte) model.Revision {
	_, rest, err := openEnvelope(body, node.HighestFormat)
	if err != nil || len(rest) == 0 || rest[0] != commandRaise {
		return 0
	}
	var c command
	if c.decode(body, node.HighestFormat) != nil {
		return 0
	}
	return c.revision
}
