package rpc

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// timeoutFor returns the time limit for a transfer of some bytes: base, and base again for each MiB. With the default
// timeouts, a message of any size passes at 1 Mbit/s.
func timeoutFor(bytes int, base time.Duration) time.Duration {
	return base + base/1024*time.Duration(bytes>>10)
}

// arrivalReader reads a client's connection, and counts each part of a long answer as a sign of life. Otherwise an
// answer that takes longer than Timeouts.Silence would be requested again and again. Only the reading
// goroutine uses it.
type arrivalReader struct {
	conn *Conn
	// inBody is set while the body of a frame is read.
	inBody bool
}

// next is reader.Next, for a reader that reads from r.
func (r *arrivalReader) next(reader *wire.Reader) (wire.Frame, error) {
	f, _, err := reader.Head()
	if err != nil {
		return f, err
	}
	r.inBody = true
	err = reader.Body(&f)
	r.inBody = false
	return f, err
}

// Read implements io.Reader.
func (r *arrivalReader) Read(b []byte) (int, error) {
	c := r.conn
	n, err := c.conn.Read(b)
	if r.inBody && n > 0 {
		now := time.Now()
		c.mu.Lock()
		c.heard++
		c.heardAt, c.arrivingAt = now, now
		c.silent = time.Time{}
		c.mu.Unlock()
	}
	return n, err
}
