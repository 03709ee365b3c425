package namesrv

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// registerBody is the body of a registration, in a format that official name servers accept too.
type registerBody struct {
	Topics struct {
		Table   map[string]Topic `json:"topicConfigTable"`
		Version struct {
			State   uint64 `json:"stateVersion"`
			Time    int64  `json:"timestamp"`
			Counter int64  `json:"counter"`
		} `json:"dataVersion"`
	} `json:"topicConfigSerializeWrapper"`
	Filters []string `json:"filterServerList"`
}

// Fit removes topics until the registration fits a frame, and returns how many. The longest names
// go first. Without this, a broker with too many topics would have no routes at all.
func (r *Registration) Fit() (dropped int) {
	const budget = 15 << 20
	size := func(name string) int { return 2*len(name) + 96 } // at least its JSON
	total := 0
	for name := range r.Topics {
		total += size(name)
	}
	if total <= budget {
		return 0
	}
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(r.Topics), longestFirst) {
		if total <= budget {
			break
		}
		delete(r.Topics, name)
		total -= size(name)
		dropped++
	}
	return dropped
}

// Request returns the command that registers a broker.
func (r *Registration) Request() (*remoting.Command, error) {
	var body registerBody
	body.Topics.Table, body.Filters = r.Topics, []string{}
	body.Topics.Version.State = r.Term
	body.Topics.Version.Counter = r.checksum()
	b, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	command := &remoting.Command{Code: remoting.RegisterBroker, Body: b}
	return command.Set("brokerName", r.Name).Set("brokerAddr", r.Address).Set("clusterName", r.Cluster).
		Set("haServerAddr", r.ReplicationAddress).
		Set("brokerId", r.ID).Set("compressed", false).Set("bodyCrc32", 0), nil
}

// checksum changes when the topics do. An official name server rebuilds its routes whenever a
// broker's data version changes, which undoes wipeWritePerm.
func (r *Registration) checksum() int64 {
	var sum uint64
	for name, t := range r.Topics {
		h := fnv.New64a()
		fmt.Fprintln(h, t.Read, t.Write, t.Perm, name)
		sum += h.Sum64()
	}
	return int64(sum >> 1)
}

func decodeRegistration(request *remoting.Command) (Registration, error) {
	var body registerBody
	r := Registration{
		Cluster: request.Get("clusterName"), Name: request.Get("brokerName"), Address: request.Get("brokerAddr"),
		ID: request.Int("brokerId"), ReplicationAddress: request.Get("haServerAddr"),
	}
	if request.Get("compressed") == "true" {
		return r, fmt.Errorf("compressed registrations are not supported: set compressedRegister=false on %.255s",
			r.Name)
	}
	if err := json.Unmarshal(request.Body, &body); err != nil {
		return r, err
	}
	if id, err := strconv.ParseInt(cmp.Or(request.Get("brokerId"), "0"), 10, 64); err != nil || id < 0 {
		return r, fmt.Errorf("expected a brokerId of 0 or more, found %.40q", request.Get("brokerId"))
	}
	// Brokers are often named after their hosts, so these names follow the lenient rules for client
	// IDs.
	if names.Client(r.Cluster) != nil || names.Client(r.Name) != nil {
		return r, fmt.Errorf("expected a cluster and a name of 1 to %d bytes without control characters, "+
			"found %.40q and %.40q", names.MaxClient, r.Cluster, r.Name)
	}
	if !isAddress(r.Address) || len(r.ReplicationAddress) > names.MaxClient {
		return r, fmt.Errorf("expected addresses as host:port, found %.40q and %.40q", r.Address, r.ReplicationAddress)
	}
	r.Term, r.Topics = body.Topics.Version.State, body.Topics.Table
	// One bad topic must not cost a broker its other routes.
	maps.DeleteFunc(r.Topics, func(name string, t Topic) bool {
		_, ofGroup := names.GroupOf(name)
		return names.Client(name) != nil || (ofGroup && names.Topic(name) != nil) ||
			min(t.Read, t.Write) < 0 || max(t.Read, t.Write) > maxQueues
	})
	return r, nil
}

// isAddress reports whether s is a host and a port that clients can read in a route. The Go client
// splits routes at punctuation instead of parsing them.
func isAddress(s string) bool {
	i := strings.LastIndexByte(s, ':') // RocketMQ writes IPv6 hosts without brackets
	if i < 1 || names.Client(s) != nil || strings.ContainsAny(s, ` ,"{}\`) {
		return false
	}
	_, err := strconv.ParseUint(s[i+1:], 10, 16)
	return err == nil
}
