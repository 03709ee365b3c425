package etcd

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// startOwnService gives a port without Options.Server its service. Nothing says which store holds the users then,
// so those of any declared store close the port.
func (s *Server) startOwnService() {
	opts := service.Options{Lookup: s.lookup, Users: s.served.Name, LeaderWait: time.Second, Logger: s.opts.Logger}
	host := s.store.Host()
	opts.Monitor = host.Collector().(*monitor.Monitor)
	opts.Node = func() *instance.Node { return bridge.Node(host.Node()) }
	if n := host.Options().Node; n.FS == nil {
		opts.Dir = n.Dir
	}
	for _, g := range host.Options().Groups {
		if g.Store && g.Name != s.served.Name {
			opts.OtherStores = append(opts.OtherStores, g.Name)
		}
	}
	opts.SharesDir = server.Of(host) != nil
	s.svc = service.New(opts)
	s.background.Go(s.recordUsers)
}

// lookup is service.Options.Lookup.
func (s *Server) lookup(name string) service.Group {
	if name == s.served.Name {
		return s.served
	}
	for _, g := range s.store.Host().Groups() {
		if g.Name == name && g.Group == nil {
			return service.Group{Name: name, Err: kv.ErrNotReady}
		}
		if g.Name == name {
			return service.Group{Name: name, Replica: bridge.Group(g.Group), Store: g.Store}
		}
	}
	return service.Absent(name)
}

// recordUsers keeps the node's record of whether there are users, until the server ends.
func (s *Server) recordUsers() {
	failed := false
	for clock.Sleep(s.ctx, time.Second) == nil {
		err := s.svc.RecordUsers()
		if err != nil && !failed {
			s.opts.Logger.Warn("could not record whether the cluster has users; will retry", "err", err)
		}
		failed = err != nil
	}
}
