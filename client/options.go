package client

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Options are the settings of a Client. Only Endpoints is required.
type Options struct {
	// Endpoints are the addresses (host:port) at which one or more nodes accept clients. The client
	// discovers the other nodes, including those that join later.
	Endpoints []string
	// Group is the store that Put, Get and the other key-value methods use. Default "kv".
	Group string
	// ReadFrom selects the replica that serves reads. Default Leader.
	ReadFrom ReadFrom
	// Cluster is the expected name of the cluster. Nodes of other clusters refuse the connection.
	// If Cluster is empty, any name will do.
	Cluster string
	// ClusterID is the ID of the cluster to use; see [Client.Cluster]. By default the client binds to the
	// first cluster that it meets. It skips the nodes of other clusters; see ErrWrongCluster. Once its cluster
	// no longer serves, the client moves for good to one that was restored or recovered from it, or more
	// recently from one of its ancestors. Nodes that have no ID yet are always accepted.
	ClusterID string
	// Agent is the program name that a node logs if it refuses this client. Default
	// "ledgerkv-client".
	Agent string
	// DialTimeout limits each attempt to connect to a node. Default 2 s. Unless Dial is set, a DNS lookup that
	// takes longer continues, and a later attempt uses its answer. While the client has reached only one address,
	// calls wait about 60% of this time for a discovered one, and the attempt continues in the background.
	DialTimeout time.Duration
	// AttemptTimeout is how long to wait for a node that has gone silent. After that time, the
	// client retries a read on another node. A write that can't safely be repeated fails with
	// ErrUncertain. If the node is alive but slow, the client keeps waiting. While a read waits for
	// a slow node, the client also sends that read to other nodes. Default 5 s.
	AttemptTimeout time.Duration
	// RetryTimeout limits the duration of a request, including retries. It ends a watch or a Follower
	// only if the nodes refuse that or its connection for this long, and for at least 30 s.
	//
	// The default is 30 s. If RetryTimeout is 0 and the call's context has a deadline,
	// the request can outlast the default. The client then keeps trying until that deadline, as
	// long as some node keeps responding.
	RetryTimeout time.Duration
	// MinPause (default 10 ms) is the first backoff between attempts. The backoff doubles up to
	// MaxPause (default 500 ms). Each actual pause is a random time between half of the backoff and
	// the full backoff.
	MinPause time.Duration
	MaxPause time.Duration
	// Token authenticates the client, and takes precedence over the client's certificate. If
	// none of Secret, TLS and Dial is set, connections are unencrypted, so the client sends the token only
	// to loopback addresses.
	Token string
	// Secret is the cluster's shared secret; see kv.Options.Secret. It is short for a TLS with only
	// secure.Options.Secret, and can't be set with TLS or Dial. With authentication, the client is the user
	// of Token, or else the user "cluster-secret".
	Secret string `json:"-"`
	// TLS secures the connections. It is ignored if Dial is set.
	TLS *secure.Identity
	// Dial opens connections. By default the client uses TCP, unencrypted unless Secret or TLS is set.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

// Format implements [fmt.Formatter]. It hides Token and Secret.
func (o Options) Format(state fmt.State, _ rune) {
	type fields Options
	logging.Redact(state, (*fields)(&o), &o.Token, &o.Secret)
}

// ReadFrom selects the replica that serves a client's reads. The choice does not weaken the
// guarantee of a ReadLevel.
type ReadFrom uint8

const (
	// Leader sends linearizable reads to the leader. To serve such a read, the leader needs one
	// round trip to a quorum.
	Leader ReadFrom = 0
	// Any lets followers serve reads of keys and streams. The client tries Options.Endpoints in
	// order, so list the nearest node first. If that node fails, the client uses the next endpoint
	// for a while. Reading from followers takes load off the leader. A linearizable read on a
	// follower needs an extra round trip to the leader.
	Any ReadFrom = 1
)

// validate returns an error that lists all invalid options, or nil.
func (o Options) validate() error {
	faults := []error{o.loadSecret()}
	if len(o.Endpoints) == 0 {
		faults = append(faults, errors.New("client: Options.Endpoints: expected at least one host:port, found none"))
	}
	for _, e := range o.Endpoints {
		if host, port, err := net.SplitHostPort(e); err != nil || host == "" || port == "" {
			faults = append(faults, fmt.Errorf("client: Options.Endpoints: expected host:port, found %q", e))
		}
	}
	if id, err := hex.DecodeString(o.ClusterID); err != nil || (len(id) != 0 && len(id) != 16) {
		faults = append(faults,
			fmt.Errorf("client: Options.ClusterID: expected 32 hexadecimal digits, found %q", o.ClusterID))
	}
	if o.ReadFrom > Any {
		faults = append(faults, fmt.Errorf("client: Options.ReadFrom: expected Leader or Any, found %d", o.ReadFrom))
	}
	for _, f := range []struct {
		name, value string
		most        int
	}{{"Group", o.Group, maxGroupBytes}, {"Cluster", o.Cluster, maxClusterBytes}} {
		if len(f.value) > f.most {
			faults = append(faults, fmt.Errorf("client: Options.%s: expected at most %d bytes, found %d",
				f.name, f.most, len(f.value)))
		}
	}
	for _, f := range []struct {
		name  string
		value time.Duration
	}{{"DialTimeout", o.DialTimeout}, {"AttemptTimeout", o.AttemptTimeout}, {"RetryTimeout", o.RetryTimeout},
		{"MinPause", o.MinPause}, {"MaxPause", o.MaxPause}} {
		if f.value < 0 {
			faults = append(faults, fmt.Errorf("client: Options.%s: expected 0 or more, found %v", f.name, f.value))
		}
	}
	if o.MinPause > 0 && o.MaxPause > 0 && o.MinPause > o.MaxPause {
		faults = append(faults, fmt.Errorf("client: Options.MinPause: expected at most MaxPause (%v), found %v",
			o.MaxPause, o.MinPause))
	}
	return errors.Join(faults...)
}

// loadSecret replaces Secret by TLS.
func (o *Options) loadSecret() (err error) {
	if o.Secret == "" {
		return nil
	}
	if o.TLS != nil || o.Dial != nil {
		return errors.New("client: Options.Secret is set with TLS or Dial: put the secret into secure.Options instead")
	}
	if o.TLS, err = secure.Load(secure.Options{Secret: o.Secret}); err != nil {
		return fmt.Errorf("client: Options.Secret: %w", err)
	}
	o.Secret = ""
	return nil
}

func (o Options) withDefaults() Options {
	o.Group = cmp.Or(o.Group, "kv")
	o.Agent = cmp.Or(o.Agent, "ledgerkv-client")
	o.DialTimeout = cmp.Or(o.DialTimeout, 2*time.Second)
	o.AttemptTimeout = cmp.Or(o.AttemptTimeout, 5*time.Second)
	o.RetryTimeout = cmp.Or(o.RetryTimeout, 30*time.Second)
	o.MaxPause = cmp.Or(o.MaxPause, max(500*time.Millisecond, o.MinPause))
	o.MinPause = cmp.Or(o.MinPause, min(10*time.Millisecond, o.MaxPause))
	if o.Dial == nil && o.TLS != nil {
		o.Dial = o.TLS.Dial
	}
	return o
}
