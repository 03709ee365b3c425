package listen

import (
	"net"
	"sync"
)

// Quota bounds the connections of a port. One host gets at most three quarters of them, so that it
// can't lock the others out. It is safe for concurrent use.
type Quota struct {
	size, share int

	mu sync.Mutex
	// open is the total number of connections, and hosts the number per host. Guarded by mu.
	open  int
	hosts map[string]int
}

// NewQuota returns a quota of size connections, at least 1.
func NewQuota(size int) *Quota {
	return &Quota{size: size, share: max(1, size*3/4), hosts: map[string]int{}}
}

// Enter counts a connection until leave is called. leave is idempotent. It is nil if there are too
// many connections.
func (q *Quota) Enter(conn net.Conn) (leave func()) {
	from := conn.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(from); err == nil {
		from = host
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open >= q.size || q.hosts[from] >= q.share {
		return nil
	}
	q.open++
	q.hosts[from]++
	return sync.OnceFunc(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.open--
		if q.hosts[from]--; q.hosts[from] == 0 {
			delete(q.hosts, from)
		}
	})
}
