package server

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
)

// HurryAdmin gives the clients of the admin port less time. REQUIRES: it is not served yet.
func HurryAdmin(s *Server, d time.Duration) { s.adminTimes = adminTimes{d, d, d, d} }

// Translate is what the server makes of an error.
func Translate(s *Server, err error) *rpc.Error { return s.translate(err) }
