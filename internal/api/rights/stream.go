package rights

import (
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// Stream checks that a watch or a followed log is still allowed. A nil Stream allows everything.
// It is safe for concurrent use.
type Stream struct {
	// Stale, if not nil, reports that the node may miss changes of rights. The client is then sent to
	// another node. Set it before the first Check.
	Stale func() bool

	who     rpc.Credentials
	group   string
	needs   []Need
	applied func() *access.State

	mu sync.Mutex
	// state is the last one that allowed the stream.
	state *access.State
}

// NewStream returns a Stream for a request with these needs. applied returns the access state that
// the node has applied, nil if it has none.
func NewStream(who rpc.Credentials, group string, needs []Need, applied func() *access.State) *Stream {
	return &Stream{who: who, group: group, needs: needs, applied: applied}
}

// Unknown returns the error of a node whose access state is missing or may be outdated.
func Unknown() *rpc.Error {
	return &rpc.Error{Code: rpc.CodeUnavailable, Message: "this node can't tell what is allowed"}
}

// Check fails with an *rpc.Error once the stream is no longer allowed. Data that was read before a
// successful call may be sent after it.
func (s *Stream) Check() error {
	if s == nil {
		return nil
	}
	if s.Stale != nil && s.Stale() {
		return Unknown()
	}
	now := s.applied()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now == nil || !now.AuthEnabled() || (now == s.state && s.who.Token == ([32]byte{})) { // a token may have expired
		return nil
	}
	if _, denied := Check(now, s.who, s.group, s.needs); denied != nil {
		return denied
	}
	s.state = now
	return nil
}

// Read calls read, which reads the next data to send. It fails if the client may not receive it.
func (s *Stream) Read(read func() error) error {
	err := s.Check()
	if err == nil {
		err = read()
	}
	if err == nil {
		err = s.Check() // the data may be newer than a revocation of the right
	}
	return err
}
