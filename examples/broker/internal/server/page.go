package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/adminport"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/exposure"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

const (
	// maxOffsets bounds how many offsets of consumers the page reads.
	maxOffsets = 10_000
	// nameServerTime is how long the page waits for each name server.
	nameServerTime = 250 * time.Millisecond
)

// pageFrontends returns the frontends for a status page at an address. The pages of other brokers fetch this
// broker's status from a LedgerKV client port.
func (b *Broker) pageFrontends(page string) []kv.Frontend {
	// That port can serve all data, so it is exposed no further than the replication port, with the same certificates.
	host, _, _ := net.SplitHostPort(replicationBinding(b.config))
	options := server.PortOptions{Client: net.JoinHostPort(host, "0"), Tables: b.tables}
	if b.config.ACL.Enabled || !exposure.IsLoopback(page) { // Profiles show the process's internals.
		options.AdminAccess.Profiles = server.AccessOff
	}
	if b.config.ACL.Enabled {
		options.RequireAuth = true // The store has no users, so the client port serves no data to anyone.
		options.Identify = b.identifyViewer
	}
	return []kv.Frontend{server.Frontend(options), adminport.Frontend(page, options.Identify, b.metrics, b.log)}
}

// identifyViewer admits only admins, because the page and the metrics name all topics and groups.
func (b *Broker) identifyViewer(r *http.Request) (accessKey string, err error) {
	accessKey, secretKey, _ := r.BasicAuth()
	if !b.security.rules.Get().IsAdmin(accessKey, secretKey) {
		return "", errors.New("this broker has aclEnable=true: sign in with the accessKey and secretKey of an admin")
	}
	return accessKey, nil
}

// isOpened reports whether the broker's fields are set. The page is served before that.
func (b *Broker) isOpened() bool {
	select {
	case <-b.opened:
		return true
	default:
		return false
	}
}

// tables returns what the broker adds to the cluster's page: brokers, topics, consumer groups and
// queues.
func (b *Broker) tables(ctx context.Context) []server.Table {
	if !b.isOpened() {
		return nil
	}
	queues := server.Table{
		Title: "Queues", Columns: []string{"Topic", "Queue", "Messages", "First offset", "Next offset"},
		Empty: "No messages yet.",
	}
	held := map[string]int64{}
	all, err := b.index.Queues("")
	if err != nil {
		return []server.Table{{Title: "Topics", Empty: "The index can't be read: " + err.Error()}}
	}
	slices.SortFunc(all, compareQueues)
	for _, q := range all {
		first, next, err := b.span(q)
		count, err2 := b.index.Count(q, first)
		if err != nil || err2 != nil {
			continue // the index is being rebuilt
		}
		held[q.Topic] += count
		queues.Rows = append(queues.Rows, []any{q.Topic, q.ID, count, first, next})
	}
	consumers := b.consumerTable(ctx) // first, as silent name servers can use up ctx
	return []server.Table{b.brokerTable(ctx), b.topicTable(held), consumers, queues}
}

func compareQueues(a, b topics.Queue) int {
	if c := strings.Compare(a.Topic, b.Topic); c != 0 {
		return c
	}
	return int(a.ID) - int(b.ID)
}

func (b *Broker) topicTable(held map[string]int64) server.Table {
	t := server.Table{
		Title: "Topics", Columns: []string{"Topic", "Queues", "Messages"},
		Empty: "No topics yet: the first message creates one.",
	}
	for name, settings := range b.settings.list() {
		t.Rows = append(t.Rows, []any{name, settings.Read, held[name]})
	}
	sortRows(t.Rows)
	return t
}

// consumerTable shows the lag of each consumer group.
func (b *Broker) consumerTable(ctx context.Context) server.Table {
	t := server.Table{
		Title: "Consumer groups", Columns: []string{"Group", "Topic", "Clients", "Lag in messages"},
		Empty: "No consumer has committed an offset yet.",
	}
	lags, more, err := b.lagsByTopic(ctx, maxOffsets)
	if err != nil {
		t.Empty = "The offsets can't be read: " + err.Error()
	}
	if more {
		t.Title += fmt.Sprintf(" (the first %d offsets)", maxOffsets)
	}
	for of, lag := range lags {
		t.Rows = append(t.Rows, []any{of.Group, of.Topic, b.groups.size(of.Group), lag})
	}
	sortRows(t.Rows)
	return t
}

// brokerTable shows the brokers of this group as clients find them at a name server. This broker is
// always shown, with its own address.
func (b *Broker) brokerTable(ctx context.Context) server.Table {
	t := server.Table{Title: "Brokers", Columns: []string{"Address", "Role", "Broker ID", "Node"}}
	isMaster, id := b.master.Load() != nil, b.slaveNumber()
	if isMaster {
		id = 0
	}
	t.Rows = [][]any{{b.address, roleName(isMaster), id, string(b.self) + " (this broker)"}}
	for text, address := range b.registeredBrokers(ctx) {
		if id, err := strconv.ParseInt(text, 10, 64); err == nil && address != b.address {
			t.Rows = append(t.Rows, []any{address, roleName(id == 0), id, b.nodeOf(id)})
		}
	}
	slices.SortStableFunc(t.Rows, func(a, b []any) int { return cmp.Compare(a[2].(int64), b[2].(int64)) })
	return t
}

// registeredBrokers returns the addresses of this group by broker ID, from the first name server
// that lists it.
func (b *Broker) registeredBrokers(ctx context.Context) map[string]string {
	for _, server := range b.config.NameServers {
		ctx, cancel := context.WithTimeout(ctx, nameServerTime)
		c := b.newClient(server) // the registrar's may be stuck in a dial
		cluster, _ := c.Cluster(ctx)
		c.Close()
		cancel()
		if addresses := cluster.Brokers[b.config.Name].Addresses; len(addresses) > 0 {
			return addresses
		}
	}
	return nil
}

// nodeOf returns the name of the node that has a broker ID, or "" if the configuration does not tell.
func (b *Broker) nodeOf(id int64) string {
	if id == 0 {
		return string(b.messages.Role().Leader.Name())
	}
	if id > 0 && id <= int64(len(b.config.Peers)) {
		return b.config.Peers[id-1].ID
	}
	return ""
}

// sortRows sorts rows by their first two cells, where those are strings.
func sortRows(rows [][]any) {
	slices.SortFunc(rows, func(a, b []any) int {
		if c := strings.Compare(a[0].(string), b[0].(string)); c != 0 {
			return c
		}
		first, _ := a[1].(string)
		second, _ := b[1].(string)
		return strings.Compare(first, second)
	})
}
