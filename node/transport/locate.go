package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// This file finds the host of a caller that listens on all interfaces. Neither side knows it: a sidecar or source
// NAT rewrites the connection's source, and a forwarded port hides the caller's own addresses. So the caller lists
// its addresses, and if the source is not the one that it called from, this node calls back to see which leads there.

const (
	// maxHostsBytes bounds Hello.Hosts, and maxHosts its addresses.
	maxHostsBytes = 255
	maxHosts      = 16
	// hostHeadStart is how long a host is called before the next one is, too.
	hostHeadStart = 100 * time.Millisecond
	// searchWait is how long a search delays handshakes. It goes on, and later handshakes get its result.
	searchWait = 250 * time.Millisecond
	// foundFor and missedFor are how long the result of a search is kept.
	foundFor  = time.Minute
	missedFor = time.Second
	// maxSearches bounds the searches that run or are kept.
	maxSearches = 1024
)

// withHosts returns the hello for a connection that this node has dialed.
func withHosts(h Hello, conn net.Conn) Hello {
	// A tunnel may report a wildcard, and a zone's name may have spaces. The peer would refuse either.
	local, err := netip.ParseAddr(hostOf(conn.LocalAddr()))
	if err == nil && !local.IsUnspecified() {
		h.Hosts = joinHosts(local.WithZone("").String(), listen.Hosts())
	}
	return h
}

// joinHosts returns Hello.Hosts.
func joinHosts(local string, own []string) string {
	own = lookup.Interleave(slices.DeleteFunc(own, func(host string) bool { return host == local }))
	text := local
	for _, host := range own[:min(len(own), maxHosts-1)] {
		if len(text)+1+len(host) <= maxHostsBytes {
			text += " " + host
		}
	}
	return text
}

// validHosts reports whether a text is a possible value of Hello.Hosts.
func validHosts(text string) bool {
	hosts := strings.Fields(text)
	return len(text) <= maxHostsBytes && len(hosts) <= maxHosts && !slices.ContainsFunc(hosts, func(host string) bool {
		ip, err := netip.ParseAddr(host)
		return err != nil || ip.IsUnspecified()
	})
}

// locatingHandler is a Handler that is given hellos with addresses that work from this node.
type locatingHandler struct {
	Handler
	t    *TCP
	conn net.Conn
}

// Admit implements Handler.
func (l locatingHandler) Admit(h Hello, dialed bool) error {
	return l.Handler.Admit(l.t.locate(h, l.conn), dialed)
}

// locate replaces the addresses in a peer's hello by ones that work from this node. It may dial the hosts that the
// peer names, so the peer's cluster name and certificate must have been checked.
func (t *TCP) locate(h Hello, conn net.Conn) Hello {
	host := hostOf(conn.RemoteAddr())
	if hosts := candidateHosts(h, host); len(hosts) > 0 {
		host = t.search(h, hosts).await()
		if host == "" {
			host = hosts[0]
			h.Unconfirmed = listen.IsWildcard(h.Address)
		}
	}
	h.Address = adjustAddress(h.Address, host, conn)
	h.Client = adjustAddress(h.Client, host, conn)
	return h
}

// candidateHosts returns the hosts at which a caller may be, the likeliest first, or nil if there is nothing to
// find out.
func candidateHosts(h Hello, source string) []string {
	hosts := strings.Fields(h.Hosts)
	advertised, _, err := net.SplitHostPort(h.Address)
	switch {
	case len(hosts) == 0, hosts[0] == source, err != nil:
		return nil
	case listen.IsWildcard(h.Address):
	case !listen.IsWildcard(h.Client):
		return nil
	case listen.Reachability(h.Address) == listen.OtherMachines:
		hosts = []string{advertised}
	}
	// From here, a link-local address leads to something else, such as a cloud's metadata service.
	hosts = slices.DeleteFunc(hosts, func(host string) bool {
		ip, _ := netip.ParseAddr(host)
		return ip.IsLinkLocalUnicast()
	})
	if net.ParseIP(source).IsLoopback() { // It is a proxy on this machine, and means nothing on any other.
		return append(hosts, source)
	}
	// If both work, the source is the external address, which more nodes and clients can reach.
	return append([]string{source}, hosts...)
}

// searchKey names a caller's process, and the hosts at which it may be.
type searchKey struct {
	directory [16]byte
	process   uint64
	hosts     string
}

// hostSearch is an attempt to reach a caller at any of its hosts.
type hostSearch struct {
	waitUntil time.Time
	// host is the one that has led to the caller, or empty. It is set when done is closed.
	host string
	done chan struct{}
}

// await returns the host that has led to the caller, or "" if none has so far.
func (s *hostSearch) await() string {
	select {
	case <-s.done:
	case <-time.After(time.Until(s.waitUntil)):
	}
	select {
	case <-s.done:
		return s.host
	default:
		return ""
	}
}

// search returns the search for a caller, and starts one if there is none. Goroutines of the transport only.
func (t *TCP) search(caller Hello, hosts []string) *hostSearch {
	key := searchKey{caller.Directory, caller.Process, strings.Join(hosts, " ")}
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.searches[key]; s != nil {
		return s
	}
	if len(t.searches) >= maxSearches {
		return &hostSearch{}
	}
	s := &hostSearch{waitUntil: time.Now().Add(searchWait), done: make(chan struct{})}
	t.searches[key] = s
	t.goroutines.Go(func() {
		s.host = t.findHost(caller, hosts)
		close(s.done)
		keep := foundFor
		if s.host == "" {
			keep = missedFor
		}
		_ = clock.Sleep(t.ctx, keep)
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.searches, key)
	})
	return s
}

// findHost returns the first of the hosts at whose peer port the caller answers, or "".
func (t *TCP) findHost(caller Hello, hosts []string) string {
	ctx, cancel := context.WithTimeout(t.ctx, t.opts.HandshakeTimeout/2)
	defer cancel()
	_, port, _ := net.SplitHostPort(caller.Address)
	call := func(ctx context.Context, host string) (string, error) {
		return host, t.callBack(ctx, net.JoinHostPort(host, port), caller)
	}
	host, err := lookup.DialFirst(ctx, hosts, hostHeadStart, call, func(string) {})
	if err != nil {
		t.opts.Logger.Debug("no address leads back to a caller", "peer", caller.Node, "hosts", hosts, "err", err)
	}
	return host
}

// callBack returns nil if an address leads to the caller's process. It sends the hello of a query and no query.
func (t *TCP) callBack(ctx context.Context, address string, caller Hello) error {
	conn, err := t.opts.Dial(ctx, address)
	if err != nil {
		return err
	}
	defer wire.Close(conn)
	defer context.AfterFunc(ctx, func() { _ = wire.Close(conn) })()
	// This hello has no Hosts, or the two nodes would keep calling each other back.
	theirs, err := t.openQuery(conn, wire.NewReader(conn, handshakeLimits), greeting(t.hello, t.handler))
	if err == nil && (theirs.Directory != caller.Directory || theirs.Process != caller.Process) {
		return errors.New("transport: another node answers at " + address)
	}
	return err
}

// adjustAddress turns an address that a peer on a host advertises into one that works from this node. A wildcard
// is replaced by that host. For a loopback address of another machine it returns "".
func adjustAddress(address, there string, conn net.Conn) string {
	host, port, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	elsewhere := !net.ParseIP(there).IsLoopback() && there != hostOf(conn.LocalAddr())
	switch {
	case err != nil:
		return address
	case host == "" || ip.IsUnspecified():
		return net.JoinHostPort(there, port)
	case elsewhere && (host == "localhost" || ip.IsLoopback()):
		return ""
	}
	return address
}
