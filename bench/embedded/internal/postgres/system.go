package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/bank"
)

// Debian is where Debian's packages install PostgreSQL.
const Debian = "/usr/lib/postgresql"

// System is PostgreSQL as a load.System.
type System struct {
	// Root has a directory for each major version. The latest one with a server is used.
	Root string
}

// version returns the major version, or "" if no server is installed.
func (s System) version() (name string) {
	entries, _ := os.ReadDir(s.Root) // Start reports a missing installation.
	latest := 0
	for _, e := range entries {
		major, err := strconv.Atoi(e.Name())
		if err != nil || major < latest {
			continue
		}
		if _, err := os.Stat(filepath.Join(s.Root, e.Name(), "bin", "initdb")); err == nil {
			latest, name = major, e.Name()
		}
	}
	return name
}

// Info implements load.System.
func (s System) Info() load.Info {
	return load.Info{
		Name: "postgres", Version: s.version(), Durable: true, Flushes: "the primary and either standby, fdatasync",
		Settings: []string{
			sharedBuffers, quorum, "READ COMMITTED, which is not serializable",
			"each caller has a connection to the primary, and sends one prepared statement at a time with pgx",
		},
		Shapes: []load.Shape{load.ThreeProcesses}, Kinds: []load.Kind{bank.TPCB},
	}
}

// Start implements load.System.
func (s System) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	if setup.Shape != load.ThreeProcesses {
		return nil, load.ErrUnsupported
	}
	version := s.version()
	if version == "" {
		return nil, fmt.Errorf("postgres: found no server in %s; install it with: apt-get install postgresql", s.Root)
	}
	c := &cluster{programs: filepath.Join(s.Root, version, "bin"), dir: setup.Dir}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}
