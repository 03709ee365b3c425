package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/exposure"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/reload"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/tlsconn"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/secure"
)

// security holds a broker's certificates and accounts.
type security struct {
	tls *tlsconn.Endpoint
	// replication is nil unless the brokers of the group use TLS among themselves.
	replication *secure.Identity
	// rules is nil unless aclEnable is set.
	rules *reload.Value[acl.Rules]
	// owners maps each *remoting.Conn that has sent a heartbeat to its access key.
	owners sync.Map
	// plainReplies is set while another broker needs reply addresses without an account.
	plainReplies atomic.Bool
	// warned is the second in which a denied request was last logged.
	warned atomic.Int64
}

// openSecurity loads the certificates and accounts, and reloads them until ctx is done.
func (b *Broker) openSecurity(ctx context.Context) (err error) {
	s, c := &b.security, b.config
	if s.tls, err = tlsconn.Load(c.TLS); err != nil {
		return err
	}
	b.loops.Go(func() { s.tls.Watch(ctx, b.log) })
	if r := c.TLS.Replication; r.Cert != "" {
		options := secure.Options{Cert: r.Cert, Key: r.Key, CA: r.Trusted, AcceptPlain: c.TLS.PlainReplication}
		if s.replication, err = secure.Load(options); err != nil {
			return fmt.Errorf("loading tls.replication.certPath, tls.replication.keyPath and trustCertPath: %w", err)
		}
	}
	if c.ACL.Enabled {
		file, dir := c.ACL.Paths()
		read := func() ([]reload.File, error) {
			files, err := acl.Read(file, dir)
			if c.ACL.File != "" {
				err = reload.HideName(err, "rocketmq.acl.plain.file", file)
			}
			return files, err
		}
		parse := func(files []reload.File) (*acl.Rules, error) { // also for each change of the files
			rules, err := acl.Parse(files)
			if err != nil {
				return nil, err
			}
			return rules, exposure.CheckWhiteList(c, rules.ListedBeyondLoopback())
		}
		if s.rules, err = reload.Load(read, parse); err != nil {
			return fmt.Errorf("aclEnable=true, but the accounts can't be loaded:\n%w", err)
		}
		b.loops.Go(func() { s.rules.Watch(ctx, "ACL rules", b.log) })
		if s.replication == nil || c.TLS.PlainReplication {
			b.log.Warn("the ACL does not protect the replication port; see docs/security.md of the broker")
		}
	}
	for _, c := range b.registrar.Clients {
		c.Identity = s.identity()
	}
	return nil
}

// identity returns the identity for the broker's outgoing connections. It signs as the first admin
// account.
func (s *security) identity() caller.Identity {
	id := caller.Identity{TLS: s.tls}
	if s.rules != nil {
		id.Credentials = func() *acl.Credentials { return s.rules.Get().AdminCredentials() }
	}
	return id
}

// newClient returns a client for the broker's own requests to a name server and to other brokers.
func (b *Broker) newClient(nameServer string) *caller.Client {
	return b.security.identity().New(nameServer)
}

// guard adds TLS and access control to a service. Without aclEnable, requests pass no extra code.
func (b *Broker) guard(open remoting.Service) remoting.Service {
	guarded := open
	guarded.Handshake = b.security.tls.Accept
	if b.security.rules == nil {
		return guarded
	}
	guarded.Start = func(from *remoting.Conn, c *remoting.Command) bool {
		switch c.Code { // other checks can block; Handle also reports a send that is denied here
		case remoting.SendMessage, remoting.SendMessageV2, remoting.SendBatchMessage:
			return b.authorize(request{Command: c, from: from}) == nil && open.Start(from, c)
		}
		return false
	}
	guarded.Handle = func(ctx context.Context, from *remoting.Conn, c *remoting.Command) *remoting.Command {
		r := request{c, from, ctx}
		if err := b.authorize(r); err != nil {
			return b.deny(r, err)
		}
		return open.Handle(ctx, from, c)
	}
	guarded.Closed = func(conn *remoting.Conn) {
		open.Closed(conn)
		b.security.owners.Delete(conn)
	}
	return guarded
}

// deny returns the answer to a request that was not authorized. It logs at most one per second.
func (b *Broker) deny(r request, err error) *remoting.Command {
	sendsBack := r.Code == remoting.ConsumerSendMessageBack
	if unchecked := (uncheckedError{}); errors.As(err, &unchecked) && !sendsBack {
		return unchecked.answer
	}
	if r.Code == remoting.Heartbeat {
		b.groups.expel(r.from, b.security.ownerOf(r.from))
	}
	if now := time.Now().Unix(); b.security.warned.Swap(now) != now {
		b.log.Warn("a request was denied", "from", r.from.Remote(), "code", r.Code, "reason", err)
	}
	if sendsBack {
		return nil // the Go client treats any response as a success, and would drop the message
	}
	return remoting.Answer(remoting.NoPermission, err.Error())
}
