package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// serveBody opens a port that answers every request with a body.
func serveBody(t *testing.T, code remoting.Code, body string) string {
	handle := func(_ context.Context, _ *remoting.Conn, c *remoting.Command) *remoting.Command {
		assert.Empty(t, acl.AccessKey(c), "the signature could be replayed")
		answer := remoting.Answer(code, "")
		answer.Body = []byte(body)
		return answer
	}
	s, err := remoting.Listen("127.0.0.1:0", remoting.Service{Handle: handle}, logger())
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	return fmt.Sprint(s.Addr())
}

// officialNameServer lists one slave of the broker group b, in RocketMQ's JSON.
func officialNameServer(t *testing.T, identity caller.Identity, cluster, slave string) []*caller.Client {
	c := identity.New(serveBody(t, remoting.Success, fmt.Sprintf(
		`{"brokerAddrTable":{"b":{"brokerAddrs":{1:%q}}},"clusterAddrTable":{%q:["b"]}}`, slave, cluster)))
	t.Cleanup(func() { c.Close() })
	return []*caller.Client{c}
}

func TestAnEmptyMasterUnderstandsAnOfficialNameServer(t *testing.T) {
	t.Parallel()
	servers := officialNameServer(t, caller.Identity{}, "c", serveBody(t, remoting.Success, `{"table":{"term":"3"}}`))
	require.NoError(t, datadir.CheckNoSlaveHasData(t.Context(), config.Config{Name: "a"}, servers))
	require.ErrorContains(t, datadir.CheckNoSlaveHasData(t.Context(), config.Config{Name: "b"}, servers),
		"has the data of b")
}

func TestRepliesKeepPlainAddressesWhileAnOlderBrokerRemains(t *testing.T) {
	t.Parallel()
	c, _ := startWithAccounts(t)
	running := c.as(t, "operator").broker
	b := &Broker{config: running.config, log: logger()} // It has no loop that would repeat the check.
	b.security.rules = running.security.rules
	addressBeside := func(other string) string {
		b.checkReplyPeers(t.Context(), officialNameServer(t, running.security.identity(), b.config.Cluster, other))
		msg := &message.Message{Topic: "orders"}
		msg.Properties = msg.Properties.With(message.ReplyTo, "c")
		require.NoError(t, (&master{Broker: b}).noteRequest(request{Command: &remoting.Command{}}, msg))
		return msg.Properties.Get(message.ReplyTo)
	}
	require.Equal(t, "c", addressBeside(serveBody(t, remoting.NoPermission, "")))
	require.Contains(t, addressBeside(running.address), accountMark)
}
