package transport

import (
	"net"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// What tests need to play a peer by hand.
const (
	KindHello   = kindHello
	KindWelcome = kindWelcome
	KindRefuse  = kindRefuse
	KindPing    = kindPing
	KindPong    = kindPong
)

var (
	AppendHello = appendHello
	DecodeHello = decodeHello
)

// ReadHello returns a hello without Hosts as a handler gets it.
func ReadHello(head []byte, conn net.Conn) (Hello, error) {
	h, err := decodeHello(head)
	return new(TCP).locate(h, conn), err
}

// LimitFrames bounds the head and the body of a frame.
func (o *TCPOptions) LimitFrames(bytes uint32) {
	o.limits = wire.Limits{MaxHead: bytes, MaxBody: bytes}
}

var ErrReplaced = errReplaced

func (r Range) Overlaps(other Range) bool { return r.overlaps(other) }
