package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/catalog"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/registrar"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/requesters"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/standby"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/stats"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/subgroups"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
)

// Broker is one broker of a group. It has a replica of the commit log, which holds the messages,
// and a replica of the store, which holds topics, consumer offsets and the progress of delayed
// delivery.
type Broker struct {
	// config is the file's configuration. Use current for the keys that can change at run time.
	config    config.Config
	overrides *mirror.Mirror[string, overrides]
	log       *slog.Logger
	// started is when the broker was opened.
	started time.Time
	// address is where clients reach this broker; host is its numeric form, for records.
	address string
	host    netip.AddrPort
	// port serves listenPort, and vipPort the port two below it. vipPort may be nil.
	port, vipPort *remoting.Server
	// self is this broker's name in the log group, and replication is the address that the other members dial.
	self        kv.NodeID
	replication string

	store    *kv.Store
	messages *node.Group
	// localStore and localLog are for reads that a restarted slave has to serve without its master.
	localStore *standby.Store
	localLog   topics.Log
	// index finds messages by topic, queue and offset. Each broker builds it from its own log.
	index *catalog.Index

	// stats counts the messages that this process has stored and delivered.
	stats *stats.Recorder

	// memory limits the memory used by the clients of all ports.
	memory *remoting.Memory

	security  security
	settings  *settings
	subgroups *subgroups.Catalog
	groups    *groups
	registrar *registrar.Registrar
	// requesters are the connections that wait for replies.
	requesters requesters.Table[*remoting.Conn]
	// forwarding passes requests on to the master.
	forwarding forwarding
	// standby has the offsets that consumers have committed at this broker as a slave.
	standby *standby.Offsets
	// master is set while this broker is master and has taken over.
	master atomic.Pointer[master]

	// opened is closed once the fields above are set. The status page waits for that.
	opened chan struct{}

	// open is canceled when the broker is about to stop. Held pulls are answered then.
	open  context.Context
	leave context.CancelFunc
	// stop cancels the background loops.
	stop  context.CancelFunc
	loops sync.WaitGroup
}

// commitLog names the log group with the messages.
const commitLog = "commitlog"

// minRetention is the minimum retention of messages, because a delayed one may wait for two hours.
const minRetention = 3 * time.Hour

// Open starts a broker. The port for clients is open when it returns. The broker serves a status page
// at the address page unless it is empty. starting ends the wait of an empty master for its name servers.
func Open(starting context.Context, c config.Config, page string, log *slog.Logger) (_ *Broker, err error) {
	c, err = Place(c, log)
	if err != nil {
		return nil, err
	}
	b := &Broker{config: c, log: log, started: time.Now(), stats: stats.New(), opened: make(chan struct{})}
	b.open, b.leave = context.WithCancel(context.Background())
	ctx, stop := context.WithCancel(context.Background())
	b.stop = stop
	b.registrar = registrar.New(c.NameServers, b.registrationOnceJoined, log)
	defer func() {
		if err != nil {
			err = errors.Join(err, b.Close())
		}
	}()
	if c.Role == config.Slave && datadir.PromotedID(c.Dir) != "" {
		log.Warn("this slave was promoted to master: " +
			"set brokerRole=ASYNC_MASTER and brokerId=0 in its configuration file")
		c.Role, b.config.Role = config.Master, config.Master
	}
	if err := b.openSecurity(ctx); err != nil {
		return nil, err
	}
	if err := datadir.Check(starting, c, log, b.registrar.Clients...); err != nil {
		return nil, err
	}
	stopped := b.copyStoreOfSlave(starting)
	if err := b.openReplicas(page); err != nil {
		return nil, err // The copy holds only memory.
	}
	b.openLocal(ctx, stopped)
	index, err := topics.Open(topics.Options{
		Dir: filepath.Join(c.Dir, "index"), Log: b.localLog, Parse: parseRecord, Logger: log,
	})
	if err != nil {
		return nil, err
	}
	b.openMirrors(ctx)
	b.openStandby(ctx)
	b.groups = newGroups(b.notifies)
	b.memory = remoting.NewMemory(log)
	b.index = &catalog.Index{Index: index, Floor: b.settings.floor}
	if err := b.openPorts(); err != nil {
		return nil, err
	}
	b.setAddress(c.Host)
	close(b.opened)
	b.loops.Go(func() { b.registerWhenJoined(ctx) })
	b.loops.Go(func() { b.registrar.Run(ctx) })
	b.loops.Go(func() { b.stats.Run(ctx) })
	if b.security.rules != nil {
		b.loops.Go(func() { b.watchReplyPeers(ctx) })
	}
	b.loops.Go(func() { b.followRole(ctx) })
	b.loops.Go(func() { b.stopWithStore(ctx) })
	if c.Role == config.Slave {
		b.loops.Go(func() { b.joinMaster(ctx) })
	}
	return b, nil
}

// openReplicas opens the store and the log, with the ports for replication and the status page.
func (b *Broker) openReplicas(page string) (err error) {
	options := storeOptions(b.config, b.config.Host, b.log)
	options.NodeOptions.TLS = b.security.replication
	b.self = options.Node
	b.replication = options.Listen
	if b.config.Role != config.Elected { // The file does not show the name that the certificate needs.
		if err := b.security.replication.CheckSelf(string(b.self.Name()), options.Cluster); err != nil {
			return fmt.Errorf("tls.replication.certPath: %w", err)
		}
	}
	if page != "" {
		options.Frontends = b.pageFrontends(page)
	}
	if options.NodeOptions.Transport, err = b.forwardedTransport(options.NodeOptions); err != nil {
		return err
	}
	if b.store, err = openStore(options); err != nil {
		if t := options.NodeOptions.Transport; t != nil {
			err = errors.Join(err, t.Close())
		}
		return err
	}
	b.messages = b.store.Host().Group(commitLog)
	return nil
}

// openPorts opens the ports for clients. Most clients need no VIP port, so the broker starts even if
// that one is taken.
func (b *Broker) openPorts() (err error) {
	address := net.JoinHostPort(b.config.Bind, strconv.Itoa(b.config.Port))
	if b.port, err = remoting.Listen(address, b.service(), b.log); err != nil {
		return fmt.Errorf("opening listenPort (note that every broker also takes its listenPort - 2): %w", err)
	}
	if vip, ok := b.vipAddress(address); ok {
		if b.vipPort, err = remoting.Listen(vip, b.service(), b.log); err != nil {
			b.log.Warn("the VIP port stays closed, so the dashboard and older Java clients can't reach this broker",
				"address", vip, "err", err)
		}
	}
	return nil
}

// setAddress records the broker's client address, once its port is known.
func (b *Broker) setAddress(host string) {
	port := b.port.Addr().(*net.TCPAddr).AddrPort().Port()
	b.address = net.JoinHostPort(host, strconv.Itoa(int(port)))
	ip, _ := netip.ParseAddr(host)
	if found, err := net.ResolveIPAddr("ip4", host); err == nil && !ip.Is4() {
		ip, _ = netip.AddrFromSlice(found.IP)
	}
	b.host = netip.AddrPortFrom(ip.Unmap(), port)
}

// Address returns the address at which clients reach the broker.
func (b *Broker) Address() string { return b.address }

// Close hands over the master role, answers held pulls, and closes everything.
func (b *Broker) Close() error {
	b.leave()
	if b.messages != nil {
		b.handOver()
	}
	b.stop()
	b.loops.Wait()
	b.registrar.Close()
	if b.port != nil {
		b.port.Close()
	}
	if b.vipPort != nil {
		b.vipPort.Close()
	}
	if b.standby != nil {
		// Consumers can commit until the ports have closed, which is after the last round of keepStandby.
		if err := b.standby.Save(); err != nil {
			b.log.Warn("this slave can't save consumer offsets, so consumers will get messages again", "err", err)
		}
	}
	var errs []error
	if b.index != nil {
		errs = append(errs, b.index.Close())
	}
	if b.store != nil {
		errs = append(errs, b.store.Close())
	}
	return errors.Join(errs...)
}

// openStore opens the store and the commit log. kv.Open would skip a damaged log, but a broker
// needs both, so openStore fails in that case.
func openStore(options kv.Options) (*kv.Store, error) {
	store, err := kv.Open(options)
	if err != nil {
		return nil, err
	}
	for _, g := range store.Host().Groups() {
		if g.Err != nil {
			return nil, errors.Join(g.Err, store.Host().Stop())
		}
	}
	return store, nil
}

// storeOptions returns the options of the broker's node, including its replication peers.
func storeOptions(c config.Config, host string, log *slog.Logger) kv.Options {
	if c.DeleteHours == [24]bool{} { // A log with TrimHours removes only whole files, as RocketMQ does.
		for hour := range c.DeleteHours {
			c.DeleteHours[hour] = true
		}
	}
	o := kv.Options{
		Dir: c.Dir, Cluster: datadir.ClusterName(c), Node: kv.NodeID(c.Self), Insecure: c.Insecure, Logger: log,
		Groups: []kv.GroupOptions{{GroupOptions: node.GroupOptions{
			ID: datadir.LogGroup, Name: commitLog, KeepFor: max(c.Keep, minRetention),
			TrimHours: c.DeleteHours, TrimAnyHourFrom: c.AnyHourFrom, TrimAnyAgeFrom: c.AnyAgeFrom,
		}}},
	}
	o.Listen = replicationAddress(c, host)
	switch c.Role {
	case config.Elected:
		o.Rejoin = c.Rejoin
		o.NodeOptions.LeaderTimeout = c.ElectionTimeout
		for _, p := range c.Peers {
			o.Peers = append(o.Peers, kv.Peer{ID: kv.NodeID(p.ID), Address: p.Address})
		}
	case config.Master:
		o.Node = cmp.Or(datadir.PromotedID(c.Dir), datadir.MasterID)
		o.Peers = []kv.Peer{{ID: o.Node, Address: o.Listen}}
		if c.Synchronous { // slaves send nothing in a quiet group, and would be considered down
			o.NodeOptions.QuietAfter = -1
		}
	case config.Slave:
		o.Node, o.Join = datadir.SlaveID(c), true
	}
	return o
}
