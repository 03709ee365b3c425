package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// A consumer sends its reply to any master of the cluster. Older and official brokers can't deliver one whose
// address names an account, so requests get plain addresses while the cluster has such a broker.

const (
	// checkReplyAccounts is a request that only brokers which understand replyAddress accept. It needs no account,
	// because anyone may register an address, and could replay a signature.
	checkReplyAccounts remoting.Code = 30002
	// replyPeersInterval is the pause between two checks of the other brokers, and the time limit of one.
	replyPeersInterval = 10 * time.Second
)

// watchReplyPeers calls checkReplyPeers until ctx is done.
func (b *Broker) watchReplyPeers(ctx context.Context) {
	for ; ctx.Err() == nil; sleep.For(ctx, replyPeersInterval) {
		b.checkReplyPeers(ctx, b.registrar.Clients)
	}
}

// checkReplyPeers updates plainReplies. Only a broker's answer sets it, never a failure.
func (b *Broker) checkReplyPeers(ctx context.Context, nameServers []*caller.Client) {
	ctx, cancel := context.WithTimeout(ctx, replyPeersInterval)
	defer cancel()
	older := caller.CheckAll(ctx, nameServers, func(ctx context.Context, nameServer *caller.Client) error {
		cluster, _ := nameServer.Cluster(ctx) // The registrar reports a name server that is down.
		var addresses []string
		for _, name := range cluster.Clusters[b.config.Cluster] {
			if name != b.config.Name {
				addresses = slices.AppendSeq(addresses, maps.Values(cluster.Brokers[name].Addresses))
			}
		}
		return caller.CheckAll(ctx, addresses, func(ctx context.Context, address string) error {
			c := caller.Identity{TLS: nameServer.Identity.TLS}.New("")
			defer c.Close()
			_, err := c.Ask(ctx, address, &remoting.Command{Code: checkReplyAccounts})
			if refused, ok := errors.AsType[*caller.RefusedError](err); ok && refused.Code != remoting.SystemBusy {
				return fmt.Errorf("the broker at %s can't deliver a reply to an account", address)
			}
			return nil
		})
	})
	before := b.security.plainReplies.Swap(older != nil)
	if older != nil && !before {
		b.log.Warn("replies are addressed only by client ID until all brokers are upgraded", "reason", older)
	}
}
