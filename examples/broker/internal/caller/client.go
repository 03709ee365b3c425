package caller

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/tlsconn"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// Client calls a name server and the brokers that it lists.
type Client struct {
	Server   string // the name server
	Identity Identity

	mu    sync.Mutex
	conns map[string]*remoting.Conn
	next  int
}

// Identity is how a client connects and signs. The zero value uses no TLS and no account.
type Identity struct {
	TLS *tlsconn.Endpoint
	// Credentials may be nil, or return nil.
	Credentials func() *acl.Credentials
}

// New returns a client without TLS or an account.
func New(nameServer string) *Client { return Identity{}.New(nameServer) }

// New returns a client with this identity.
func (id Identity) New(nameServer string) *Client {
	return &Client{Server: nameServer, Identity: id, conns: map[string]*remoting.Conn{}, next: rand.IntN(1 << 20)}
}

// Close closes all connections.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		conn.Close()
	}
}

// RefusedError is an answer other than success.
type RefusedError struct {
	Code    remoting.Code
	address string
	Remark  string
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("%s answers %d: %s", e.address, e.Code, e.Remark)
}

// IsFinal reports whether repeating a request that failed with err is useless.
func IsFinal(err error) bool {
	var refused *RefusedError
	if errors.As(err, &refused) {
		return refused.Code == remoting.Illegal || refused.Code == remoting.NoPermission
	}
	return errors.As(err, new(*tls.CertificateVerificationError))
}

// Ask sends a request and waits for a successful answer.
func (c *Client) Ask(ctx context.Context, address string, request *remoting.Command) (*remoting.Command, error) {
	conn, err := c.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	// A name server checks no signature, and must not get one that it could replay.
	if c.Identity.Credentials != nil && address != c.Server {
		if credentials := c.Identity.Credentials(); credentials != nil {
			credentials.Sign(request)
		}
	}
	answer, err := conn.Call(ctx, request)
	if err != nil {
		return nil, err
	}
	if answer.Code != remoting.Success {
		return answer, &RefusedError{answer.Code, address, answer.Remark}
	}
	return answer, nil
}

// Connect returns the open connection to an address, or makes one.
func (c *Client) Connect(ctx context.Context, address string) (*remoting.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := c.conns[address]; conn != nil {
		select {
		case <-conn.Done():
		default:
			return conn, nil
		}
	}
	conn, err := remoting.DialTLS(ctx, address, c.Identity.TLS.ClientConfig(address), nil)
	if err == nil {
		c.conns[address] = conn
	}
	return conn, err
}

// stringOrBareKey matches a JSON string, or a number in place of a key.
var stringOrBareKey = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|-?\d+:`)

// quoteKeys repairs the JSON of official name servers, which write the IDs of brokers without quotes.
func quoteKeys(body []byte) []byte {
	return stringOrBareKey.ReplaceAllFunc(body, func(match []byte) []byte {
		if match[0] == '"' {
			return match
		}
		return fmt.Appendf(nil, `"%s":`, match[:len(match)-1])
	})
}

// Cluster asks the name server for all brokers.
func (c *Client) Cluster(ctx context.Context) (all namesrv.Cluster, err error) {
	answer, err := c.Ask(ctx, c.Server, &remoting.Command{Code: remoting.GetBrokerClusterInfo})
	if err != nil || len(answer.Body) == 0 {
		return all, err
	}
	return all, json.Unmarshal(quoteKeys(answer.Body), &all)
}

// Route asks the name server for a topic's route.
func (c *Client) Route(ctx context.Context, topic string) (route namesrv.Route, err error) {
	answer, err := c.Ask(ctx, c.Server, (&remoting.Command{Code: remoting.GetRouteInfo}).Set("topic", topic))
	if err != nil {
		return route, err
	}
	return route, json.Unmarshal(quoteKeys(answer.Body), &route)
}

// RuntimeInfo asks a broker for its runtime statistics.
func (c *Client) RuntimeInfo(ctx context.Context, address string) (map[string]string, error) {
	answer, err := c.Ask(ctx, address, &remoting.Command{Code: remoting.GetBrokerRuntimeInfo})
	if err != nil {
		return nil, err
	}
	var body struct{ Table map[string]string }
	return body.Table, json.Unmarshal(answer.Body, &body)
}

// masters returns the addresses of the masters that have a topic, by the names of the brokers.
func masters(route namesrv.Route) map[string]string {
	all := map[string]string{}
	for _, b := range route.Brokers {
		if address := b.Addresses["0"]; address != "" {
			all[b.Name] = address
		}
	}
	return all
}

// sent identifies a stored message.
type sent struct {
	ID     string
	Queue  int64
	Offset int64
}

// Send sends a message, choosing queues round robin. If a master is unreachable it retries until
// ctx is done, so a message may be stored twice.
func (c *Client) Send(ctx context.Context, topic string, body []byte, properties message.Properties) (sent, error) {
	for {
		s, err := c.sendOnce(ctx, topic, body, properties)
		if err == nil || IsFinal(err) {
			return s, err
		}
		sleep.For(ctx, 50*time.Millisecond)
		if ctx.Err() != nil {
			return s, fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

func (c *Client) sendOnce(ctx context.Context, topic string, body []byte, properties message.Properties) (sent, error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	route, err := c.Route(ctx, topic)
	if err != nil { // a new topic is created on the brokers that have the default topic
		if route, err = c.Route(ctx, defaultTopic); err != nil {
			return sent{}, err
		}
	}
	addresses := masters(route)
	c.mu.Lock()
	c.next++
	queues := route.Queues[c.next%len(route.Queues)]
	queue := c.next / len(route.Queues) % min(queues.Write, DefaultQueues)
	c.mu.Unlock()
	address := addresses[queues.Broker]
	if address == "" {
		return sent{}, fmt.Errorf("%s has no master", queues.Broker)
	}
	request := &remoting.Command{Code: remoting.SendMessage, Body: body}
	request.Set("producerGroup", "example").Set("topic", topic).
		Set("defaultTopic", defaultTopic).Set("defaultTopicQueueNums", DefaultQueues).
		Set("queueId", queue).Set("bornTimestamp", time.Now().UnixMilli()).Set("properties", properties)
	answer, err := c.Ask(ctx, address, request)
	if err != nil {
		return sent{}, err
	}
	return sent{answer.Get("msgId"), answer.Int("queueId"), answer.Int("queueOffset")}, nil
}

const (
	// sendTimeout bounds one attempt to send, as in the official clients.
	sendTimeout = 3 * time.Second
	// defaultTopic has the route on which a topic is created by its first message.
	defaultTopic = "TBW102"
	// DefaultQueues is how many queues such a topic gets.
	DefaultQueues = 4
)
