package server

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// listen serves masterAddress, on which only the master listens, until ctx is done. Clients ask for
// routes every 30 s, but when a connection breaks they reconnect to the same address at once, and
// find the next master there. While the address is in use, for example by a master that hangs,
// routes contain this broker's own address.
func (m *master) listen(ctx context.Context) {
	m.registrar.Update()
	address := m.config.MasterAddress
	if address == "" {
		return
	}
	server := m.serveWhenFree(ctx, address,
		"the master's address can't be opened yet; routes use this broker's own address")
	if server == nil {
		return
	}
	var vipPort sync.WaitGroup
	if vip, ok := m.vipAddress(address); ok {
		vipPort.Go(func() {
			if s := m.serveWhenFree(ctx, vip, "the VIP port of the master's address can't be opened yet"); s != nil {
				<-ctx.Done()
				s.Close()
			}
		})
	}
	if host := addrPort(server.Addr()); host.Addr().Unmap().Is4() {
		host = netip.AddrPortFrom(host.Addr().Unmap(), host.Port())
		m.sharedHost.Store(&host)
	}
	m.sharedAddress.Store(&address)
	m.registrar.Update()
	<-ctx.Done()
	server.Close()
	vipPort.Wait()
}

// storeHost returns the address for new records and their IDs: the one that routes have for the
// master. RocketMQ's tools report a message as consumed only if the two are equal.
func (m *master) storeHost() netip.AddrPort {
	if host := m.sharedHost.Load(); host != nil {
		return *host
	}
	return m.host
}

// serveWhenFree serves clients at an address as soon as it can be opened, and logs the warning once
// if it has to wait. It returns nil if ctx is done first.
func (b *Broker) serveWhenFree(ctx context.Context, address, warning string) *remoting.Server {
	for reported := false; ctx.Err() == nil; reported = true {
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
		if err == nil {
			return remoting.Serve(listener, b.service(), b.log)
		}
		if !reported {
			b.log.Warn(warning, "address", address, "err", err)
		}
		sleep.For(ctx, 100*time.Millisecond)
	}
	return nil
}
