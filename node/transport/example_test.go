package transport_test

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// inbox is a handler that admits every peer, and passes on what happens on its bulk links.
type inbox struct {
	connected chan raft.NodeID
	heads     chan string
}

func (inbox) Admit(transport.Hello, bool) error                      { return nil }
func (inbox) Disconnected(raft.NodeID, transport.Class, bool, error) {}
func (inbox) Refused(_ raft.NodeID, reason string)                   { fmt.Println(reason) }

func (x inbox) Connected(peer raft.NodeID, c transport.Class) {
	if c == transport.Bulk {
		x.connected <- peer
	}
}

func (x inbox) Receive(from raft.NodeID, _ transport.Class, _ uint8, head, _ []byte) {
	x.heads <- fmt.Sprintf("%s says %s", from, head)
}

func Example() {
	network := transport.NewNetwork() // or transport.NewTCP on each node
	n1, n2 := network.Transport("n1"), network.Transport("n2")
	x := inbox{connected: make(chan raft.NodeID, 1), heads: make(chan string, 1)}
	for id, t := range map[raft.NodeID]transport.Transport{"n1": n1, "n2": n2} {
		hello := transport.Hello{
			Format: transport.Range{Min: 1, Max: 1}, ClusterName: "example", Node: id, Directory: [16]byte{1},
		}
		if err := t.Start(hello, x); err != nil {
			fmt.Println(err)
		}
		defer t.Close()
	}
	n1.SetPeers(map[raft.NodeID][]string{"n2": {n2.Addr()}})
	frames := []transport.Frame{{Kind: transport.KindCall, Head: []byte("hello")}}
	if err := n1.Send(<-x.connected, transport.Bulk, frames); err != nil {
		fmt.Println(err)
	}
	fmt.Println(<-x.heads)
	// Output: n1 says hello
}
