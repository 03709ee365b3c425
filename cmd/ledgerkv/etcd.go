package main

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// serveEtcdClients gives the nodes of a cluster on this machine a port for etcd's clients, unless
// they have one.
func serveEtcdClients(dir string, configs []config.Config) error {
	for i := range configs {
		c := &configs[i]
		if c.Etcd != "" {
			continue
		}
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 2379+10*i))
		if errors.Is(err, syscall.EADDRINUSE) { // an etcd's, maybe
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

// etcdEndpoints are the ports for etcd's clients, with commas between them.
func (c *cluster) etcdEndpoints() string {
	var all []string
	for _, n := range c.nodes {
		if n.config.Etcd != "" {
			all = append(all, n.config.Etcd)
		}
	}
	return strings.Join(all, ",")
}
