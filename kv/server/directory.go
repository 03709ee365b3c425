package server

import "time"

// directoryInterval is how often the node's directory is checked.
const directoryInterval = time.Second

// watchDirectory periodically executes recovery requests in Options.Dir, and records there whether
// the cluster has users.
func (s *Server) watchDirectory() {
	ticker := time.NewTicker(directoryInterval)
	defer ticker.Stop()
	said := map[string]string{} // the last error of each task, so that it is logged only once
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
		}
		for message, do := range map[string]func() error{
			"could not record whether the cluster has users; will retry":     s.svc.RecordUsers,
			"could not execute the recovery request in the node's directory": s.recoverAdmin,
		} {
			text := ""
			if err := do(); err != nil {
				text = err.Error()
			}
			if text != "" && text != said[message] && s.ctx.Err() == nil {
				s.opts.Logger.Warn(message, "err", text)
			}
			said[message] = text
		}
	}
}

// realDir returns Dir, or "" if the node's disk is in memory. A real directory of that name is another node's.
func (o *Options) realDir() string {
	if o.inMemory {
		return ""
	}
	return o.Dir
}
