package serve

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// serveEtcdClients enables the etcd port on each node of a dev cluster that does not have one.
func serveEtcdClients(dir string, configs []config.Config) error {
	for i := range configs {
		c := &configs[i]
		if c.Etcd != "" {
			continue
		}
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 2379+10*i))
		if errors.Is(err, syscall.EADDRINUSE) { // possibly by an etcd
			l, err = net.Listen("tcp", "127.0.0.1:0")
		}
		if err != nil {
			return err
		}
		c.Etcd = l.Addr().String()
		if err := errors.Join(l.Close(), c.Save(filepath.Join(dir, c.ID))); err != nil {
			return err
		}
	}
	return nil
}

// etcdEndpoints returns the addresses of the etcd ports, separated by commas.
func (c *cluster) etcdEndpoints() string {
	var all []string
	for _, n := range c.nodes {
		if n.config.Etcd != "" {
			all = append(all, n.config.Etcd)
		}
	}
	return strings.Join(all, ",")
}
