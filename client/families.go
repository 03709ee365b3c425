package client

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
)

// A node advertises one client address, but a client may have only the other IP family. So an endpoint is also
// dialed at the node's addresses of that family.

// familyHeadStart is how long an address is dialed before the next one is, too.
const familyHeadStart = 250 * time.Millisecond

// otherFamily are a node's addresses of the IP family that its advertised address is not of.
type otherFamily struct {
	node      string
	addresses []string
}

// learnFamilies gives the members' endpoints their addresses of the other family.
func (c *Client) learnFamilies(result *rpc.MembersResult) {
	for i, m := range result.Members[:min(len(result.Members), len(result.Hosts))] {
		advertised, err := netip.ParseAddrPort(m.Client)
		if err != nil || advertised.Addr().IsLoopback() {
			continue // A name has its own addresses, and a loopback port has no others.
		}
		other := &otherFamily{node: m.ID}
		for host := range strings.FieldsSeq(result.Hosts[i]) {
			ip, _ := netip.ParseAddr(host)
			if ip.IsGlobalUnicast() && ip.Is4() != advertised.Addr().Is4() {
				other.addresses = append(other.addresses, net.JoinHostPort(host, fmt.Sprint(advertised.Port())))
			}
		}
		for _, e := range c.known() {
			if e.address == m.Client && len(other.addresses) > 0 {
				e.other.Store(other)
			}
		}
	}
}

// dialAnyFamily connects to the endpoint's address, or to the same node in the other family.
func (e *endpoint) dialAnyFamily(ctx context.Context, opts rpc.ConnOptions) (*rpc.Conn, error) {
	if int(e.number) >= e.client.configured {
		select { // The answer that has named this endpoint may have overtaken the first list of members.
		case <-e.client.listed:
		case <-time.After(familyHeadStart):
		case <-ctx.Done():
		}
	}
	other := e.other.Load()
	// The token is in the hello, and without TLS nothing shows beforehand who listens at a node's private address.
	exposesToken := opts.Token != "" && e.client.opts.TLS == nil
	if other == nil || exposesToken {
		return rpc.Dial(ctx, e.address, opts)
	}
	dial := func(ctx context.Context, address string) (*rpc.Conn, error) {
		conn, err := rpc.Dial(ctx, address, opts)
		// Machines may share a private address, such as that of a container bridge.
		if err == nil && address != e.address && conn.Welcome().Node != other.node {
			conn.Close()
			return nil, fmt.Errorf("client: expected %s at %s, found %s", other.node, address, conn.Welcome().Node)
		}
		return conn, err
	}
	addresses := append([]string{e.address}, other.addresses...)
	return lookup.DialFirst(ctx, addresses, familyHeadStart, dial, func(conn *rpc.Conn) { conn.Close() })
}
