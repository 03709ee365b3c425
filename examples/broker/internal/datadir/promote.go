package datadir

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// promotedFile marks a directory that an older broker has promoted, by copying a slave's data.
const promotedFile = "PROMOTED"

// PromotedID returns the node's name if dir belongs to a slave that was promoted to master, and
// otherwise "". The slave's configuration file may still say brokerRole=SLAVE.
func PromotedID(dir string) kv.NodeID {
	if _, err := os.Stat(filepath.Join(dir, promotedFile)); err == nil {
		return MasterID
	}
	identity, err := node.ReadIdentity(nil, dir)
	if err != nil {
		return "" // Check reports a damaged file
	}
	if _, wasSlave := ParseSlaveID(identity.Node); wasSlave && identity.Timeline != 0 && !identity.Joined {
		return identity.Node
	}
	return ""
}

// Promote turns a stopped slave whose master is lost into a master, in place. Messages keep their
// positions and times. If it is interrupted, run it again.
func Promote(ctx context.Context, c config.Config, log *slog.Logger) error {
	if err := checkPromotable(ctx, c); err != nil {
		return err
	}
	report, err := kv.Recover(ctx, kv.RecoverOptions{Dir: c.Dir})
	if err != nil {
		return err
	}
	for _, note := range report.Notes {
		log.Warn(note)
	}
	for _, g := range report.Groups {
		log.Info("the slave was promoted; what its master wrote later is lost", "group", g.Name, "last", g.Time)
	}
	return nil
}

// checkPromotable returns an error unless the directory has this slave's intact log and store.
func checkPromotable(ctx context.Context, c config.Config) error {
	if c.Role != config.Slave {
		return errors.New("only a slave can be promoted: expected a file with brokerRole=SLAVE")
	}
	if PromotedID(c.Dir) != "" {
		return errors.New("this slave is a master already; start it")
	}
	identity, err := node.ReadIdentity(nil, c.Dir)
	if err != nil {
		if PromotedID(c.Dir+".promoted") != "" {
			return fmt.Errorf("%w; to finish an older broker's promotion, rename %s.promoted to %[2]s", err, c.Dir)
		}
		return err
	}
	if identity.Node != SlaveID(c) || identity.Cluster != node.ClusterID(ClusterName(c)) {
		return fmt.Errorf("%s does not belong to slave %d of %s; check the file", c.Dir, c.ID, ClusterName(c))
	}
	plan, err := kv.Recover(ctx, kv.RecoverOptions{Dir: c.Dir, DryRun: true})
	if err != nil {
		return err
	}
	for _, id := range []node.GroupID{storeGroup, LogGroup} { // a recovery leaves out a group without files
		if !slices.ContainsFunc(plan.Groups, func(g node.RecoveredGroup) bool { return g.ID == id }) {
			return fmt.Errorf("%w: %s has lost the files of group %d; promote another slave",
				node.ErrDamageNotAccepted, c.Dir, id)
		}
	}
	return nil
}
