package rpc

// IdleLook returns a function that checks once for idle connections.
func IdleLook(s *Server) func() {
	var watched map[*serverConn]idleWatch
	return func() { watched = s.checkIdle(watched) }
}

// IdleLooks is how many looks find a connection idle before it is closed, the first included, which
// knows nothing of before.
const IdleLooks = idleChecks + 1
