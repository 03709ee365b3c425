package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

// addSlave is a request of our own: a slave asks its master to copy everything to it.
const addSlave remoting.Code = 30001

// joinMaster asks the master for a copy of everything, until it is there. The master is where the
// name servers say.
func (b *Broker) joinMaster(ctx context.Context) {
	for reported := ""; ctx.Err() == nil && len(b.messages.Members().Configuration.Members) == 0; {
		if err := b.askMaster(ctx); err != nil && err.Error() != reported && ctx.Err() == nil {
			b.log.Warn("this slave waits for its master", "name", b.config.Name, "err", err)
			reported = err.Error()
		}
		pause(ctx, time.Second)
	}
}

func (b *Broker) askMaster(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	failures := []error{errors.New("no name server knows a master of this name")}
	for _, server := range b.config.NameServers {
		c := newClient(server)
		defer c.close()
		cluster, err := c.cluster(ctx)
		master := cluster.Brokers[b.config.Name].Addresses["0"]
		if master == "" {
			failures = append(failures, err)
			continue
		}
		request := (&remoting.Command{Code: addSlave}).Set("node", b.self).Set("address", b.replication)
		_, err = c.ask(ctx, master, request)
		return err
	}
	return errors.Join(failures...)
}

// addSlave makes a node a learner in both groups: it gets everything, and has no vote.
func (m *master) addSlave(r request) *remoting.Command {
	change := []kv.MemberChange{{Kind: kv.AddLearner, ID: kv.NodeID(r.Get("node")), Address: r.Get("address")}}
	ctx, cancel := context.WithTimeout(r.ctx, 10*time.Second)
	defer cancel()
	if _, err := m.store.ChangeMembers(ctx, change, nil); err != nil {
		return refusal(fmt.Errorf("the slave can't be added: %w", err))
	}
	m.log.Info("a slave copies this master", "slave", r.Get("node"), "address", r.Get("address"))
	return done()
}
