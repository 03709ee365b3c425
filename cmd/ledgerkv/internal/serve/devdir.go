package serve

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv"
)

// maxDevNodes is the number of nodes whose ports, ten for each, fit in the 100 above the base port.
const maxDevNodes = 9

// Layout describes a cluster on this machine, as specified by the flags of dev.
type Layout struct {
	Dir      string
	Nodes    int
	BasePort int
	Engine   string
	// etcd enables the nodes' etcd ports.
	etcd bool
	// Secure enables TLS and creates a first user.
	Secure bool
}

// devCluster is the name of the clusters that dev creates.
const devCluster = "dev"

// prepare returns the nodes' configurations, ordered by id. If the directory holds none, it writes
// new ones.
func (l *Layout) prepare(call *cli.Call) ([]config.Config, error) {
	if l.Nodes < 1 || l.Nodes > maxDevNodes {
		return nil, cli.Misuse("--nodes can't be %d: expected 1 to %d", l.Nodes, maxDevNodes)
	}
	if err := kv.EngineKind(l.Engine).Validate(); err != nil {
		return nil, cli.Misuse("--engine can't be %q: expected pebble or btree", l.Engine)
	}
	if highest := l.BasePort + 10*maxDevNodes + 3; l.BasePort < 0 || highest > 65535 {
		return nil, cli.Misuse("--base-port can't be %d: expected 0 to %d", l.BasePort, 65535-10*maxDevNodes-3)
	}
	first, err := config.Load(filepath.Join(l.Dir, nodeName(1)))
	if errors.Is(err, os.ErrNotExist) {
		return l.Create()
	}
	if err != nil {
		return nil, err
	}
	return l.reopen(first, call)
}

func nodeName(i int) string { return fmt.Sprintf("n%d", i) }

// Create writes the configurations of a new cluster.
func (l *Layout) Create() ([]config.Config, error) {
	isContent := func(name string) bool { return !strings.HasPrefix(name, ".") && name != "lost+found" }
	if names, err := fs.OS.List(l.Dir); err == nil && slices.ContainsFunc(names, isContent) {
		return nil, fmt.Errorf("%s is not empty and holds no cluster (expected %s): choose another --dir",
			l.Dir, config.Path(filepath.Join(l.Dir, nodeName(1))))
	}
	peers := l.peers(l.Nodes)
	if l.Secure {
		if err := l.makeCertificates(peers); err != nil {
			return nil, err
		}
	}
	return l.write(peers, func(id string) (config.Config, error) {
		c := config.Config{Cluster: devCluster, Engine: kv.EngineKind(l.Engine)}
		c.AdminAccess.Data = "open"
		if l.Secure {
			c.TLS = tlsOf(id)
		}
		return c, nil
	})
}

// peers returns n members with ports derived from the base port.
func (l *Layout) peers(n int) []config.Peer {
	var peers []config.Peer
	for i := 1; i <= n; i++ {
		at := func(offset int) string { return fmt.Sprintf("127.0.0.1:%d", l.BasePort+10*i+offset) }
		peers = append(peers, config.Peer{ID: nodeName(i), Client: at(1), Peer: at(2), Admin: at(3)})
	}
	return peers
}

// write completes and writes the configuration that base returns for each peer. The first node's is
// written last, because its presence marks the directory as holding a cluster.
func (l *Layout) write(peers []config.Peer, base func(id string) (config.Config, error)) ([]config.Config, error) {
	configs := make([]config.Config, len(peers))
	for i := len(peers) - 1; i >= 0; i-- {
		p := peers[i]
		c, err := base(p.ID)
		if err != nil {
			return nil, err
		}
		c.ID, c.Client, c.Peer, c.Admin, c.Peers = p.ID, p.Client, p.Peer, p.Admin, peers
		c.SetDefaults()
		if err := c.Validate(); err != nil {
			return nil, err
		}
		if err := c.Save(filepath.Join(l.Dir, p.ID)); err != nil {
			return nil, err
		}
		configs[i] = c
	}
	return configs, nil
}

// reopen returns the configurations of an existing cluster, with new ports if the flags ask for
// them. All other flags must match the existing cluster.
func (l *Layout) reopen(first config.Config, call *cli.Call) ([]config.Config, error) {
	first.SetDefaults()
	peers := first.Members()
	if call.AnyGiven("nodes") && l.Nodes != len(peers) {
		return nil, fmt.Errorf("%s holds a cluster of %d nodes, but --nodes is %d: leave it out, or choose another --dir",
			l.Dir, len(peers), l.Nodes)
	}
	if call.AnyGiven("engine") && l.Engine != string(first.Engine) {
		return nil, fmt.Errorf("%s holds a cluster on the engine %s, but --engine is %s: leave it out, or choose another --dir",
			l.Dir, first.Engine, l.Engine)
	}
	if l.Secure && first.TLS == nil {
		return nil, fmt.Errorf("%s holds a cluster without TLS: leave out --secure, or choose another --dir", l.Dir)
	}
	l.Secure = first.TLS != nil
	load := func(id string) (config.Config, error) {
		c, err := config.Load(filepath.Join(l.Dir, id))
		if err == nil && c.ID != id {
			err = fmt.Errorf("%s belongs to node %s, expected %s", config.Path(filepath.Join(l.Dir, id)), c.ID, id)
		}
		return c, err
	}
	if call.AnyGiven("base-port") {
		if moved := l.peers(len(peers)); moved[0].Client != peers[0].Client {
			return l.write(moved, load)
		}
	}
	var configs []config.Config
	for _, p := range peers {
		c, err := load(p.ID)
		if err != nil {
			return nil, err
		}
		c.SetDefaults()
		if err := c.Validate(); err != nil {
			return nil, fmt.Errorf("%s: %w", config.Path(filepath.Join(l.Dir, p.ID)), err)
		}
		configs = append(configs, c)
	}
	return configs, nil
}

// checkPorts finds ports in use before anything is started.
func checkPorts(configs []config.Config) error {
	for _, c := range configs {
		for _, a := range []struct{ what, address string }{
			{"clients", c.Client}, {"peers", c.Peer}, {"admin", c.Admin},
		} {
			l, err := net.Listen("tcp", a.address)
			if errors.Is(err, syscall.EADDRINUSE) {
				return fmt.Errorf("the port of %s (%s of %s) is in use: "+
					"stop the process that has it, or choose other ports with --base-port",
					a.address, a.what, c.ID)
			}
			if err != nil {
				return fmt.Errorf("listening on %s (%s of %s): %w", a.address, a.what, c.ID, err)
			}
			if err := l.Close(); err != nil {
				return err
			}
		}
	}
	return nil
}
