package node

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/seedtag"
)

// This file handles a cluster's calls (seedCalls) to new nodes that have another secret.

const secretAdvice = `to change the secret, deploy "OLD,NEW" and then "NEW"`

// HandshakeFailed notes a caller that has failed the TLS handshake, if it is a member with one of this node's seeds.
// An empty node then forms no cluster (see foundingVeto). Anybody could claim that, so it never stops one.
func (v receiver) HandshakeFailed(host string, err error) {
	n := v.node
	if seedtag.Matches(err, n.opts.Seeds) {
		// All callers share one entry, so that they can't displace the conflicts with authenticated nodes.
		n.identity.noteUntrusted("an untrusted caller", fmt.Sprintf("a running cluster with the same seeds calls "+
			"from %s, but has another secret or certificate authority; give this node the same, or stop that cluster; %s",
			host, secretAdvice))
	}
}

// noteUntrustedSeed reports a seed's address at which the TLS handshake has failed.
func (ni *nodeIdentity) noteUntrustedSeed(address, cause string) {
	ni.noteUntrusted("an untrusted seed", fmt.Sprintf("the seeds lead to a node at %s that can't join (%s); "+
		"keep this cluster running, as that node does not get its data; %s", address, cause, secretAdvice))
}

func (ni *nodeIdentity) noteUntrusted(key NodeID, text string) {
	o := &ni.node.opts
	ni.home.conflicts.note(key, conflict{text: text, until: o.Clock.Monotonic().Add(o.callerMemory())})
}
