package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/node"
)

// slaveSearchTime bounds how long a master with an empty directory looks for slaves with data.
const slaveSearchTime = 5 * time.Second

// registrationTime is how long running slaves get to register at a name server that has come back.
// They try every second.
const registrationTime = 2 * time.Second

var errNoNameServer = errors.New("no name server answers")

// Check returns an error, which says what to do, if starting on the directory would hide
// messages that exist. It changes nothing.
func Check(ctx context.Context, c config.Config, log *slog.Logger, nameServers ...*caller.Client) error {
	if err := checkNoCommitLog(c.Dir, "storePathCommitLog"); err != nil {
		return err
	}
	identity, err := node.ReadIdentity(nil, c.Dir)
	if err == nil {
		return checkRole(c, identity.Node)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := checkNoRocketMQStore(c); err != nil {
		return err
	}
	if c.Role == config.Master {
		return checkEmptyMaster(ctx, c, log, nameServers)
	}
	return nil
}

// checkNoRocketMQStore looks for messages wherever RocketMQ would keep them with this configuration.
func checkNoRocketMQStore(c config.Config) error {
	stores, err := listDir(c.Root)
	if err != nil && !errors.Is(err, fs.ErrPermission) { // the broker needs no access to Root itself
		return err
	}
	for _, s := range stores {
		if !strings.HasPrefix(s.Name(), "dledger-") || s.Type().IsRegular() {
			continue
		}
		if err := checkNoCommitLog(filepath.Join(c.Root, s.Name(), "data"), "storePathRootDir"); err != nil {
			return err
		}
	}
	for key, paths := range map[string]string{"storePathCommitLog": c.Dir, "storePathDLedgerCommitLog": c.DLedgerDir} {
		for dir := range strings.SplitSeq(paths, ",") { // RocketMQ can spread a log over several disks
			if err := checkNoCommitLog(dir, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkNoCommitLog refuses a directory with segments of RocketMQ or DLedger, whose names are offsets
// of 20 digits. key is the setting that leads to the directory.
func checkNoCommitLog(dir, key string) error {
	entries, err := listDir(dir)
	for _, e := range entries {
		if len(e.Name()) == 20 && strings.Trim(e.Name(), "0123456789") == "" && !e.IsDir() {
			return fmt.Errorf("%s holds a commit log of RocketMQ (%s), which this broker can't read: name another "+
				`directory in %s, and see "Move the data" in docs/guides/rocketmq.md`, dir, e.Name(), key)
		}
	}
	return err
}

// listDir is os.ReadDir, except that a missing directory is empty.
func listDir(dir string) ([]os.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}

// checkRole refuses a directory that was written in the other role of a master and its slave.
func checkRole(c config.Config, owner node.NodeID) error {
	brokerID, isSlave := ParseSlaveID(owner)
	switch {
	case c.Role == config.Master && isSlave && PromotedID(c.Dir) == "":
		return fmt.Errorf("%s belongs to a slave, and changing brokerRole does not make it a master. If its master "+
			"is lost, set brokerRole=SLAVE and brokerId=%d again, and run: broker promote -c FILE", c.Dir, brokerID)
	case c.Role == config.Slave && owner == MasterID:
		return fmt.Errorf("%s belongs to a master, and a slave can't continue from it. Move it away, and "+
			"start again: the slave then copies its master", c.Dir)
	}
	return nil
}

// checkEmptyMaster calls CheckNoSlaveHasData until a name server answers or ctx is done.
func checkEmptyMaster(ctx context.Context, c config.Config, log *slog.Logger, nameServers []*caller.Client) error {
	for waiting := false; ctx.Err() == nil; {
		err := CheckNoSlaveHasData(ctx, c, nameServers)
		switch {
		case errors.Is(err, errNoNameServer):
			if !waiting {
				log.Warn("this master is empty, and waits for a name server to check that no slave has data", "err", err)
			}
			waiting = true
			sleep.For(ctx, 200*time.Millisecond)
		case err == nil && waiting:
			waiting = false
			sleep.For(ctx, registrationTime)
		default:
			return cmp.Or(err, ctx.Err())
		}
	}
	return ctx.Err()
}

// CheckNoSlaveHasData keeps a master that has lost its directory from starting an empty log, in which
// offsets would be used again. It can find only slaves that are registered at a name server.
func CheckNoSlaveHasData(ctx context.Context, c config.Config, nameServers []*caller.Client) error {
	ctx, cancel := context.WithTimeout(ctx, slaveSearchTime)
	defer cancel()
	failures := make(chan error, len(nameServers))
	err := caller.CheckAll(ctx, nameServers, func(ctx context.Context, nameServer *caller.Client) error {
		cluster, err := nameServer.Cluster(ctx)
		if err != nil {
			failures <- err
			return nil
		}
		addresses := cluster.Brokers[c.Name].Addresses
		delete(addresses, "0") // the master
		return CheckSlaves(ctx, nameServer.Identity, slices.Collect(maps.Values(addresses)), c.Name)
	})
	if err != nil {
		return fmt.Errorf("%s is empty, but %w. %s", c.Dir, err, EmptyMasterAdvice)
	}
	if len(nameServers) > 0 && len(failures) == len(nameServers) {
		return fmt.Errorf("%w: %w", errNoNameServer, <-failures)
	}
	return nil
}

// EmptyMasterAdvice tells the operator what to do if a master is empty and its slave is not.
const EmptyMasterAdvice = "To keep the messages, stop the slave, run \"broker promote -c FILE\" with its file, and " +
	"start the old master as a slave with an empty directory. To give them up, stop the slave and empty its directory"

// CheckSlaves returns an error if a slave has copied a master of this name, or accepts a
// connection and does not say whether it has. It skips slaves that accept no connection.
func CheckSlaves(ctx context.Context, identity caller.Identity, addresses []string, name string) error {
	return caller.CheckAll(ctx, addresses, func(ctx context.Context, address string) error {
		c := identity.New("") // A client dials one address at a time.
		defer c.Close()
		info, err := c.RuntimeInfo(ctx, address)
		var network *net.OpError
		switch {
		case errors.As(err, &network) && network.Op == "dial":
		case err != nil:
			return fmt.Errorf("the slave at %s may have the data of %s, and asking it failed "+
				"(check that both brokers have the same accounts and TLS settings): %w", address, name, err)
		case info["term"] != "" && info["term"] != "0": // a slave has no term until a master has added it
			return fmt.Errorf("the slave at %s has the data of %s", address, name)
		}
		return nil
	})
}
