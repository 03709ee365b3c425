package transport

import "net"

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
