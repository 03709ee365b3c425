package server

import (
	"time"
)

// diskInterval is how often the disk's free space is looked up.
const diskInterval = time.Second

// watchDisk polls the disk's free space, so that a status request never waits for a hung device.
func (s *Server) watchDisk() {
	ticker := time.NewTicker(diskInterval)
	defer ticker.Stop()
	for {
		if n := s.node.Load(); n != nil {
			if free, total, err := n.Space(); err == nil {
				s.diskFree.Store(free)
				s.diskTotal.Store(total)
			}
		}
		select {
		case <-ticker.C:
		case <-s.ctx.Done():
			return
		}
	}
}
