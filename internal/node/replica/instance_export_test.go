package replica

import (
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Most tests here run a replica in a whole node. Package instance imports this one, so only the external tests can
// open such a node. They set OpenInstance.

// Instance is what the tests need from the layers above a Runtime.
type Instance interface {
	Close() error
	ClientOf(peer raft.NodeID) string
}

// OpenInstance opens a node. tick does the work of one tick.
var OpenInstance func(config.Options) (runtime *Runtime, above Instance, tick func(), err error)

// wholeNode is a Runtime with the layers above it.
type wholeNode struct {
	*Runtime
	Instance
	runTick func()
}

func openNode(opts config.Options) (*wholeNode, error) {
	runtime, above, tick, err := OpenInstance(opts)
	if err != nil {
		return nil, err
	}
	return &wholeNode{Runtime: runtime, Instance: above, runTick: tick}, nil
}
