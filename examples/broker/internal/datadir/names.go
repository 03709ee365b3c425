package datadir

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// The IDs of the two groups.
const storeGroup, LogGroup = 1, 2

// ClusterName returns the name of the LedgerKV cluster that a broker group forms.
func ClusterName(c config.Config) string { return c.Cluster + "/" + c.Name }

// MasterID is the name of a fixed master in its groups. A promoted slave keeps its own name.
const MasterID kv.NodeID = "master"

// SlaveID returns the name of a slave in its master's groups. A name belongs to one directory
// forever, so a new directory gets a random suffix. That lets a slave return with an empty disk.
func SlaveID(c config.Config) kv.NodeID {
	if identity, err := node.ReadIdentity(nil, c.Dir); err == nil { // kv.Open reports a damaged file
		if brokerID, ok := ParseSlaveID(identity.Node); ok && brokerID == c.ID {
			return identity.Node
		}
	}
	if c.TLS.Replication.Cert != "" { // Certificates omit this form of suffix, which older masters refuse.
		return kv.NodeID(fmt.Sprintf("slave-%d~%08x", c.ID, rand.Uint32()))
	}
	return kv.NodeID(fmt.Sprintf("slave-%d.%08x", c.ID, rand.Uint32()))
}

// ParseSlaveID returns the brokerId in a slave's name. Released brokers have no suffix.
func ParseSlaveID(id kv.NodeID) (brokerID int64, ok bool) {
	rest, ok := strings.CutPrefix(string(id.Name()), "slave-")
	number, _, _ := strings.Cut(rest, ".")
	brokerID, err := strconv.ParseInt(number, 10, 64)
	return brokerID, ok && err == nil
}
