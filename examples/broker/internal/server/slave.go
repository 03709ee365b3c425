package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// addSlave is a request that RocketMQ does not have: a slave asks its master to replicate to it.
const addSlave remoting.Code = 30001

// maxSlaveBytes bounds the name and the address in that request, which are logged.
const maxSlaveBytes = 512

var errMasterNotListed = errors.New("no name server knows a master of this name")

// hasJoined reports whether the broker is a member of its group. One that began with an empty
// directory has copied the log by then, at least up to the entry that added it.
func (b *Broker) hasJoined() bool {
	if b.config.Role == config.Slave {
		_, inLog := b.messages.Members().Configuration.Member(b.self)
		_, inStore := b.store.Members().Configuration.Member(b.self)
		return inLog && inStore
	}
	n := b.store.Host().Node()
	return n.Admitted() && n.Joining() == nil
}

// registrationOnceJoined keeps a broker out of the routes while consumers would find nothing on it.
func (b *Broker) registrationOnceJoined() (namesrv.Registration, bool) {
	if b.master.Load() == nil && !b.hasJoined() {
		return namesrv.Registration{}, false
	}
	return b.registration()
}

// registerWhenJoined registers the broker as soon as it has joined.
func (b *Broker) registerWhenJoined(ctx context.Context) {
	for ctx.Err() == nil && !b.hasJoined() {
		sleep.For(ctx, 50*time.Millisecond)
	}
	b.registrar.Update()
}

// joinMaster finds the master through the name servers, and asks it to replicate to this slave.
// Afterwards it repeats the request periodically, to report a master that has restarted with
// another directory.
func (b *Broker) joinMaster(ctx context.Context) {
	for reported := ""; ctx.Err() == nil; {
		err := b.askMaster(ctx)
		if err == nil {
			reported = ""
		} else if err.Error() != reported && ctx.Err() == nil {
			b.log.Warn("this slave waits for its master", "name", b.config.Name, "err", err)
			reported = err.Error()
		}
		sleep.For(ctx, time.Second)
		// A master that is about to start at a new address may need the next request to find this slave.
		if b.hasJoined() && !errors.Is(err, errMasterNotListed) {
			sleep.For(ctx, 10*time.Second)
		}
	}
}

func (b *Broker) askMaster(ctx context.Context) error {
	request := (&remoting.Command{Code: addSlave}).Set("node", b.self).Set("address", b.replication)
	return b.callMaster(ctx, request.Set("masterDirectory", b.masterDirectory()))
}

// callMaster sends a request to the master that the name servers list.
func (b *Broker) callMaster(ctx context.Context, request *remoting.Command) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	failures := []error{errMasterNotListed}
	for _, server := range b.config.NameServers {
		c := b.newClient(server)
		defer c.Close()
		cluster, err := c.Cluster(ctx)
		master := cluster.Brokers[b.config.Name].Addresses["0"]
		if master == "" {
			failures = append(failures, err)
			continue
		}
		_, err = c.Ask(ctx, master, request)
		return err
	}
	return errors.Join(failures...)
}

// masterDirectory returns the UUID of the master's directory as this broker's log knows it, or "".
func (b *Broker) masterDirectory() string {
	members := b.messages.Members().Configuration
	if _, ok := members.Member(b.self); !ok {
		return "" // it may still be copying the entries from before a promotion
	}
	for _, m := range members.Members {
		if m.Voter && m.Directory != [16]byte{} {
			return node.UUID(m.Directory).String()
		}
	}
	return ""
}

// addSlave adds a node to both groups as a learner, which receives all entries and has no vote. It
// also records the address of a slave that has moved, and replaces one that has lost its directory.
func (m *master) addSlave(r request) *remoting.Command {
	id, address := kv.NodeID(r.Get("node")), r.Get("address")
	if _, ok := datadir.ParseSlaveID(id); !ok || len(id)+len(address) > maxSlaveBytes {
		return remoting.Answer(remoting.Illegal, "expected the name and the address of a slave")
	}
	if id.Name() == m.self.Name() {
		return illegal(fmt.Errorf("this master was promoted from %s; give the slave another brokerId", id.Name()))
	}
	ctx, cancel := context.WithTimeout(r.ctx, 10*time.Second)
	defer cancel()
	if copied := r.Get("masterDirectory"); copied != "" {
		identity, err := node.ReadIdentity(nil, m.config.Dir)
		if err != nil {
			return refusal(err)
		}
		if copied != identity.Directory.String() {
			return m.refuseSlaveOfEarlierMaster(address)
		}
	}
	changes := m.changesForSlave(id, address)
	if len(changes) == 0 {
		return done()
	}
	if _, err := m.store.ChangeMembers(ctx, changes, nil); err != nil {
		return refusal(fmt.Errorf("the slave can't be added: %w", err))
	}
	m.log.Info("a slave copies this master", "slave", id, "address", address)
	return done()
}

// changesForSlave returns the changes after which both groups replicate to a slave, or none if they do already.
func (m *master) changesForSlave(id kv.NodeID, address string) (changes []kv.MemberChange) {
	store, log := m.store.Members().Configuration, m.messages.Members().Configuration
	_, inStore := store.Member(id)
	recorded, inLog := log.Member(id)
	if inStore && inLog {
		// Nodes find each other after one of them has moved. If both have, only this request has the new address.
		if recorded.Address != address && !m.isConnected(id) {
			// Slaves can swap addresses. Without Force, each is refused the one that is still recorded for the other.
			return []kv.MemberChange{{Kind: kv.SetAddress, ID: id, Address: address, Force: true}}
		}
		return nil
	}
	brokerID, _ := datadir.ParseSlaveID(id)
	for _, other := range slices.Concat(store.Members, log.Members) {
		remove := kv.MemberChange{Kind: kv.RemoveMember, ID: other.ID}
		if other.ID == id || other.Voter || slices.Contains(changes, remove) {
			continue
		}
		// Two running slaves with one brokerId must not keep removing each other.
		otherID, _ := datadir.ParseSlaveID(other.ID)
		if other.Address == address || (otherID == brokerID && !m.isConnected(other.ID)) {
			changes = append(changes, remove)
		}
	}
	return append(changes, kv.MemberChange{Kind: kv.AddLearner, ID: id, Address: address})
}

// isConnected reports whether this broker has a replication connection to a member.
func (b *Broker) isConnected(id kv.NodeID) bool {
	return slices.ContainsFunc(b.store.Host().Node().Peers(), func(p node.PeerState) bool {
		return p.ID == id && p.Connected
	})
}

// refuseSlaveOfEarlierMaster tells the operators of both brokers what to do about a slave whose data
// is from another directory than this master's.
func (m *master) refuseSlaveOfEarlierMaster(address string) *remoting.Command {
	advice := "The master has come back empty: stop it. " + datadir.EmptyMasterAdvice
	if m.promotions > 0 {
		advice = "Another slave was promoted: stop this slave, empty its directory, and start it again"
	}
	err := fmt.Errorf("the slave at %s has the data of an earlier master of %s. %s", address, m.config.Name, advice)
	m.log.Error("a slave can't copy this master", "err", err)
	return refusal(err)
}
