package main

import (
	"context"
	"net"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// listen opens the address that only the master has, and serves it until ctx is done. Clients ask
// for routes each 30 s, but when a connection breaks they connect to the same address again at
// once: so they find the next master there. Where the address can't be had, as the last master is
// still there but does not answer, clients are told this broker's own one.
func (m *master) listen(ctx context.Context) {
	m.registrar.update()
	address := m.config.MasterAddress
	if address == "" {
		return
	}
	for reported := false; ctx.Err() == nil; {
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
		if err != nil {
			if !reported {
				m.log.Warn("the master's address can't be opened yet; clients are told this broker's own one", "address", address, "err", err)
				reported = true
			}
			pause(ctx, 100*time.Millisecond)
			continue
		}
		server := remoting.Serve(listener, m.service(), m.log)
		m.moving.Store(&address)
		m.registrar.update()
		<-ctx.Done()
		server.Close()
	}
}
