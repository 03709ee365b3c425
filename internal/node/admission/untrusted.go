package admission

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/seedtag"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file reports the nodes with the same seeds that have another secret or certificate authority.

// secretAdvice ends the report of a failed TLS handshake.
const secretAdvice = `to change the secret, deploy "OLD,NEW" and then "NEW"`

// CallerMemory is for how long a call is remembered. It is longer than the time between two calls.
func CallerMemory(o *config.Options) time.Duration {
	return max(conflictTimeouts*o.ElectionTimeout, BootstrapDelay(o))
}

// NoteUntrustedSeed reports a seed's address at which the TLS handshake has failed.
func (gate *Gate) NoteUntrustedSeed(address, cause string) {
	gate.noteUntrusted("an untrusted seed", fmt.Sprintf("the seeds lead to a node at %s that can't join (%s); "+
		"keep this cluster running, as that node does not get its data; %s", address, cause, secretAdvice))
}

func (gate *Gate) noteUntrusted(key raft.NodeID, text string) {
	o := &gate.node.Opts
	gate.conflicts.note(key, conflict{text: text, until: o.Clock.Monotonic().Add(CallerMemory(o))})
}

// HandshakeFailed notes a caller that has failed the TLS handshake, if it is a member with one of this node's seeds.
// An empty node then forms no cluster (see BootstrapVeto). Anybody could pose as such a member, so it never stops one.
func (gate *Gate) HandshakeFailed(host string, err error) {
	if seedtag.Matches(err, gate.node.Opts.Seeds) {
		// All callers share one entry, so that they can't displace the conflicts with authenticated nodes.
		gate.noteUntrusted("an untrusted caller", fmt.Sprintf("a running cluster with the same seeds calls "+
			"from %s, but has another secret or certificate authority; "+
			"give this node the same, or stop that cluster; %s",
			host, secretAdvice))
	}
}
