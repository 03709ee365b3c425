package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// Role determines how a broker becomes master.
type Role int

// The roles.
const (
	// Elected means that the brokers of the group elect their master (enableDLegerCommitLog).
	Elected Role = iota
	// Master means that this broker is always master (brokerRole=ASYNC_MASTER or SYNC_MASTER).
	Master
	// Slave means that this broker is never master, and replicates its master (brokerRole=SLAVE).
	Slave
)

// Peer is a broker of a group, as dLegerPeers names it.
type Peer struct{ ID, Address string }

// Config holds the settings of a broker's file. Missing keys have RocketMQ's defaults.
type Config struct {
	Cluster, Name string
	// Host is where clients reach the broker (brokerIP1). If it is empty, the broker detects it.
	Host string
	// Bind is the listen address, Port the port for clients, and HAPort the port for replication
	// between master and slave. Brokers that elect their master have their replication ports in
	// Peers.
	Bind         string
	Port, HAPort int
	// MasterAddress is a host:port on which only the current master listens, so that clients find a
	// new master at once (masterAddress, which the official broker ignores). It may be empty.
	MasterAddress string
	NameServers   []string
	// NoVIPPort keeps the ports two below Port and MasterAddress closed (listenVIPPort=false).
	NoVIPPort bool
	// Dir holds all data. Root (storePathRootDir) and DLedgerDir (storePathDLedgerCommitLog, which
	// may be empty) are where RocketMQ would keep a DLedger store.
	Dir, Root, DLedgerDir string

	Role Role
	// ID is brokerId, which is 1 or more for a slave. Self is dLegerSelfId, one of Peers.
	ID    int64
	Self  string
	Peers []Peer
	// Rejoin lets an elected broker that has lost its store take its place again. It is the
	// default in a group of several brokers.
	Rejoin bool
	// ElectionTimeout is how long an elected master may be silent before it is replaced
	// (dLegerElectionTimeoutMillis, not in RocketMQ). A killed master is replaced sooner.
	ElectionTimeout time.Duration
	// HAMaster is haMasterAddress. It has no effect: a slave asks the name servers for its master.
	HAMaster string
	// Synchronous acknowledges a message only once the slaves have it too (SYNC_MASTER).
	Synchronous bool

	// Keep is the retention period of messages.
	Keep time.Duration
	// DeleteHours are the hours of the day in which expired messages are removed. While disk usage
	// is above AnyHourFrom, they are removed at any hour. While it is above AnyAgeFrom, the oldest
	// messages are removed even if they have not expired. Both are fractions from 0 to 1, and 0
	// means never.
	DeleteHours             [24]bool
	AnyHourFrom, AnyAgeFrom float64

	// NoRead and NoWrite refuse all pulls and all sends (brokerPermission).
	NoRead, NoWrite bool

	MaxMessageBytes int
	// AutoCreateTopics lets a send create an unknown topic, with at most TopicQueues queues.
	AutoCreateTopics bool
	TopicQueues      int
	// NoAutoCreateGroups lets only existing groups consume (autoCreateSubscriptionGroup=false).
	NoAutoCreateGroups bool
	// NoConsumerNotifications leaves rebalancing to the consumers' timers
	// (notifyConsumerIdsChangedEnable=false).
	NoConsumerNotifications bool
	// PropertyFilter allows subscriptions with SQL92 expressions (enablePropertyFilter).
	PropertyFilter bool

	// DelayLevels are the delays of messageDelayLevel, from level 1 on; nil selects RocketMQ's.
	DelayLevels []time.Duration
	// DiscardReplies pushes replies to their requesters without storing them
	// (storeReplyMessageEnable=false).
	DiscardReplies bool

	ACL ACL
	TLS TLS
	// Insecure lets other machines use ports without an account or a certificate. It comes from the flag
	// -insecure, and never from the file.
	Insecure bool

	// Pending is for timer messages and transactions.
	Pending Pending

	// Warnings name the settings that have no effect, with the reason.
	Warnings []string
}

// Load reads a file. An error names every mistake in it, with its line.
func Load(path string) (Config, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Config{}, err
	}
	c, err := Parse(string(text))
	c.ACL.ConfigDir = filepath.Dir(path)
	if err != nil {
		return c, fmt.Errorf("%s:\n%w", path, err)
	}
	return c, nil
}

// Parse is like Load, for the text of a file.
func Parse(text string) (Config, error) {
	name, _ := os.Hostname()
	home, _ := os.UserHomeDir()
	c := Config{
		Cluster: "DefaultCluster", Name: name, Port: 10911, Role: Master,
		Keep: 72 * time.Hour, AnyHourFrom: 0.75, AnyAgeFrom: 0.85,
		MaxMessageBytes: 4 << 20, AutoCreateTopics: true, TopicQueues: 8,
		ElectionTimeout: 5 * time.Second,
	}
	c.DeleteHours[4] = true
	c.Pending = defaultPending()
	c.Root = filepath.Join(home, "store")
	f := file{config: &c, lines: map[string]int{}, values: map[string]string{}, fixed: fixedKeys()}
	properties, err := parse(text)
	if err != nil {
		return c, err
	}
	for _, p := range properties {
		f.take(p)
	}
	f.checkFixed()
	f.completeSecurity()
	f.complete()
	return c, errors.Join(f.faults...)
}

// ParseNameServers reads host:port addresses that are separated by semicolons.
func ParseNameServers(list string) ([]string, error) {
	var all []string
	for address := range listed(list) {
		if err := takeAddress(&address, address); err != nil {
			return nil, err
		}
		all = append(all, address)
	}
	return all, nil
}
