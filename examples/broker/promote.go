package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// promotedFile marks a directory that an older broker has promoted, by copying a slave's data.
	promotedFile = "PROMOTED"
	// promotionKey is the store key that counts the group's promotions and other recoveries.
	promotionKey = "promotions"
	// promotionOffsets is the range of offsets that a queue has between two promotions. Consumers
	// may have received more from the lost master than the slave did, and would skip new messages
	// that reused those offsets.
	promotionOffsets = 1_000_000_000_000
)

// promotedID returns the node's name if dir belongs to a slave that was promoted to master, and
// otherwise "". The slave's configuration file may still say brokerRole=SLAVE.
func promotedID(dir string) kv.NodeID {
	if _, err := os.Stat(filepath.Join(dir, promotedFile)); err == nil {
		return masterID
	}
	identity, err := node.ReadIdentity(nil, dir)
	if err != nil {
		return "" // checkDirectory reports a damaged file
	}
	if _, wasSlave := parseSlaveID(identity.Node); wasSlave && identity.Timeline != 0 && !identity.Joined {
		return identity.Node
	}
	return ""
}

// promote turns a stopped slave whose master is lost into a master, in place. Messages keep their
// positions and times. If it is interrupted, run it again.
func promote(ctx context.Context, c config.Config, log *slog.Logger) error {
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
	if promotedID(c.Dir) != "" {
		return errors.New("this slave is a master already; start it")
	}
	identity, err := node.ReadIdentity(nil, c.Dir)
	if err != nil {
		if promotedID(c.Dir+".promoted") != "" {
			return fmt.Errorf("%w; to finish an older broker's promotion, rename %s.promoted to %[2]s", err, c.Dir)
		}
		return err
	}
	if identity.Node != slaveID(c) || identity.Cluster != node.ClusterID(clusterName(c)) {
		return fmt.Errorf("%s does not belong to slave %d of %s; check the file", c.Dir, c.ID, clusterName(c))
	}
	plan, err := kv.Recover(ctx, kv.RecoverOptions{Dir: c.Dir, DryRun: true})
	if err != nil {
		return err
	}
	for _, id := range []node.GroupID{storeGroup, logGroup} { // a recovery leaves out a group without files
		if !slices.ContainsFunc(plan.Groups, func(g node.RecoveredGroup) bool { return g.ID == id }) {
			return fmt.Errorf("%w: %s has lost the files of group %d; promote another slave",
				node.ErrDamageNotAccepted, c.Dir, id)
		}
	}
	return nil
}

// countPromotion counts a promotion if this is the first master since a recovery, and loads the
// count. It must precede progress.claim.
func (m *master) countPromotion(ctx context.Context) error {
	count, err := savedNumber(ctx, m.store, promotionKey, kv.Linearizable)
	if err != nil && !isNotFound(err) {
		return err
	}
	m.promotions = count
	timeline := m.store.Host().Node().Timeline()
	if timeline == 0 {
		return nil
	}
	key := []byte(masterKey)
	_, err = m.store.Txn(ctx, kv.If(kv.Value(key).Greater([]byte(masterName(timeline-1)))).Else(
		kv.Put(key, []byte(masterName(timeline))),
		kv.Put([]byte(promotionKey), strconv.AppendInt(nil, count+1, 10)),
	))
	if err != nil {
		return err
	}
	m.promotions, err = savedNumber(ctx, m.store, promotionKey, kv.Linearizable)
	if err != nil && !isNotFound(err) {
		return err
	}
	m.era = m.promotions
	return nil
}
