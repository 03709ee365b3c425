package server

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/serve/web"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/server/internal/console"
)

// newConsole returns the handler of the data pages and the sign-in.
func (s *Server) newConsole() console.Handler {
	access := s.opts.AdminAccess
	opts := console.Options{
		Service: s.svc, Lookup: s.lookup, Locks: s.locks, Cluster: s.opts.Cluster, Node: string(s.opts.id),
		// Where the client port needs a certificate, the console must not be a way around it.
		NeedsIdentity:    access.Data == AccessIdentity || (s.opts.TLS != nil && !s.opts.TLS.OpenToClients()),
		NeedsCertificate: !s.opts.TLS.TakesPlain() && !s.opts.TLS.OpenToClients(),
	}
	if access.Data == AccessIdentity {
		opts.Identify = s.opts.Identify
	}
	opts.Groups = s.consoleGroups
	opts.Admins = s.adminAddresses
	opts.Locate = func(ctx context.Context, group string) error { return s.locate(ctx, group, 0, false) }
	self := s.opts.member(s.opts.id)
	opts.Hosts = web.HostsOf(self.Admin, self.Client, self.Peer)
	opts.Data = access.showsData()
	if s.opts.host != nil {
		if a := s.opts.host.Options().Archive; a.Storage != nil {
			opts.Archive = archive.New(a.Storage, archive.Options{Encrypt: a.Encrypt, KeyID: a.KeyID})
		}
	}
	return console.New(opts)
}
