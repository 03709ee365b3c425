package rpc

import "time"

// idleChecks is how many checks in a row have to find a connection idle before it is closed.
const idleChecks = 4

// closeIdle drains the connections that have been idle for about IdleTimeout, until the server
// stops. It polls them, so that requests cost nothing for it.
func (s *Server) closeIdle() {
	ticker := time.NewTicker(max(s.opts.IdleTimeout/idleChecks, time.Millisecond))
	defer ticker.Stop()
	watched := map[*serverConn]idleWatch{}
	for {
		select {
		case <-ticker.C:
			watched = s.checkIdle(watched)
		case <-s.stop:
			return
		}
	}
}

// idleWatch is the result of the last check of a connection.
type idleWatch struct {
	requests uint64
	// checks is how many checks in a row found it idle.
	checks int
}

// checkIdle checks all connections once.
func (s *Server) checkIdle(before map[*serverConn]idleWatch) map[*serverConn]idleWatch {
	now := make(map[*serverConn]idleWatch, len(before))
	for _, c := range s.openConns() {
		requests, idle := c.activity()
		w := idleWatch{requests: requests}
		if last, seen := before[c]; seen && idle && last.requests == requests {
			w.checks = last.checks + 1
		}
		if w.checks == idleChecks {
			s.opts.Log.Info("a client's connection is idle and will be closed",
				"address", c.conn.RemoteAddr(), "after", s.opts.IdleTimeout)
			c.drain()
		}
		now[c] = w
	}
	return now
}

// activity returns the number of requests admitted so far, and whether none is running.
func (c *serverConn) activity() (requests uint64, idle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requests, len(c.calls) == 0
}
