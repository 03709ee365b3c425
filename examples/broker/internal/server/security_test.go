package server

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/pending"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/tlsconn"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/secure"
)

const testAccounts = `
accounts:
- {accessKey: operator, secretKey: operator-secret, admin: true}
- accessKey: billing
  secretKey: billing-secret
  defaultTopicPerm: SUB
  topicPerms: [orders=PUB|SUB, salaries=DENY]
  groupPerms: [billing=SUB]
`

// writeSetting writes a new file, and returns a line that sets key to its path.
func writeSetting(t *testing.T, key, content string) (line, path string) {
	path = filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return "\n" + key + "=" + filepath.ToSlash(path), path
}

// aclSettings returns the lines that turn on testAccounts, and the path of their file.
func aclSettings(t *testing.T) (lines, path string) {
	lines, path = writeSetting(t, "rocketmq.acl.plain.file", testAccounts)
	return "\naclEnable=true\nrocketmqHome=" + filepath.ToSlash(t.TempDir()) + lines, path
}

// as returns a client of the first broker with an account, or without one if the name is empty.
func (c *cluster) as(t *testing.T, name string) *one {
	client := c.client()
	if name != "" {
		client.Identity.Credentials = func() *acl.Credentials { return acl.NewCredentials(name, name+"-secret") }
	}
	return &one{t, c.brokers[0], client}
}

func startWithAccounts(t *testing.T) (c *cluster, path string) {
	lines, path := aclSettings(t)
	c = startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1))+lines)
	c.brokers[0].waitMaster(t)
	return c, path
}

func TestRequestsAreDeniedByDefault(t *testing.T) {
	t.Parallel()
	c, _ := startWithAccounts(t)
	stranger, billing := c.as(t, ""), c.as(t, "billing")
	c.as(t, "operator").must(remoting.CreateTopic, "", "topic", "orders")
	codes := []remoting.Code{12345}
	for code := range brokerHandlers {
		codes = append(codes, code)
	}
	for code := range masterHandlers {
		codes = append(codes, code)
	}
	for _, code := range codes {
		if code != remoting.ConsumerSendMessageBack { // which gets no answer
			stranger.refused(remoting.NoPermission, "no access key", code, "x", "topic", "orders")
		}
		if accessRules[code] == nil {
			billing.refused(remoting.NoPermission, "needs an admin account", code, "x", "topic", "orders")
		}
	}
	c.as(t, "unknown").refused(remoting.NoPermission, "signature", remoting.SendMessage, "x", "topic", "orders")
	require.Zero(t, billing.must(remoting.GetMaxOffset, "", "topic", "orders").Int("offset"))
}

func TestEveryPathChecksItsTopicAndGroup(t *testing.T) {
	t.Parallel()
	c, _ := startWithAccounts(t)
	operator, billing := c.as(t, "operator"), c.as(t, "billing")
	position := map[string]int64{}
	for _, topic := range []string{"orders", "salaries"} {
		operator.must(remoting.SendMessage, "x", "topic", topic, "queueId", 0)
		position[topic] = operator.storedAt(topic, 0).Position
	}
	denied := func(what string, code remoting.Code, body string, fields ...any) {
		t.Helper()
		billing.refused(remoting.NoPermission, what, code, body, fields...)
	}
	for _, code := range []remoting.Code{
		remoting.SendMessage, remoting.SendMessageV2, remoting.SendBatchMessage, sendReply, sendReplyV2,
	} {
		denied(`"salaries"`, code, "x", "b", "salaries")
		denied(`"salaries"`, code, "x", "topic", "salaries", "b", "orders")
		denied(`group "other"`, code, "x", "topic", "%RETRY%other")
		denied(`"%DLQ%billing"`, code, "x", "topic", "%DLQ%billing")
	}
	for _, topic := range []string{"orders", "%RETRY%billing", "RMQ_SYS_TRACE_TOPIC"} {
		billing.must(remoting.SendMessageV2, "x", "b", topic)
	}
	for _, code := range []remoting.Code{
		remoting.PullMessage, remoting.LitePullMessage, remoting.UpdateConsumerOffset, remoting.QueryConsumerOffset,
	} {
		denied(`"salaries"`, code, "", "topic", "salaries", "consumerGroup", "billing")
		denied(`group "other"`, code, "", "topic", "orders", "consumerGroup", "other")
		billing.must(code, "", "topic", "orders", "consumerGroup", "billing", "commitOffset", 0)
	}
	for _, code := range []remoting.Code{
		remoting.QueryMessage, remoting.GetMinOffset, remoting.GetMaxOffset, remoting.SearchOffsetByTimestamp,
	} {
		denied(`"salaries"`, code, "", "topic", "salaries")
		denied("admin account", code, "", "topic", delayTopic)
	}
	denied(`group "other"`, remoting.UnregisterClient, "", "consumerGroup", "other")
	denied(`group "other"`, remoting.GetConsumerListByGroup, "", "consumerGroup", "other")
	const lock = `{"consumerGroup":%q,"clientId":"c","mqSet":[{"topic":%q}]}`
	for code, body := range map[remoting.Code]string{
		remoting.LockBatch: lock, remoting.UnlockBatch: lock,
		remoting.Heartbeat: `{"clientID":"c","consumerDataSet":` +
			`[{"groupName":%q,"subscriptionDataSet":[{"topic":%q}]}]}`,
	} {
		denied(`"salaries"`, code, fmt.Sprintf(body, "billing", "salaries"))
		denied(`group "other"`, code, fmt.Sprintf(body, "other", "orders"))
		billing.must(code, fmt.Sprintf(body, "billing", "orders"))
	}
	billing.must(remoting.ViewMessageByID, "", "offset", position["orders"])
	denied(`"salaries"`, remoting.ViewMessageByID, "", "topic", "orders", "offset", position["salaries"])
	half := operator.must(remoting.SendMessage, "x", "topic", "salaries", "properties", halfProperties("t"))
	id, err := strconv.ParseInt(half.Get("msgId")[16:], 16, 64)
	require.NoError(t, err)
	denied(`"salaries"`, endTransaction, "", append(decision(id, "t", transactionCommit), "topic", "orders")...)
	billing.must(endTransaction, "", decision(billing.sendPending("x", halfProperties("u")), "u", transactionCommit)...)
	billing.refused(remoting.SystemError, "no message", remoting.ViewMessageByID, "", "offset", 0)

	// A denied send-back gets no answer, so the test calls the handler itself.
	conn, err := billing.client.Connect(t.Context(), billing.broker.address)
	require.NoError(t, err)
	sendBack := func(group, topic string) *remoting.Command {
		request := (&remoting.Command{Code: remoting.ConsumerSendMessageBack}).Set("group", group)
		billing.client.Identity.Credentials().Sign(request.Set("offset", position[topic]).Set("originTopic", "orders"))
		return billing.broker.service().Handle(t.Context(), conn, request)
	}
	require.Nil(t, sendBack("billing", "salaries"))
	require.Nil(t, sendBack("other", "orders"))
	require.Equal(t, remoting.Success, sendBack("billing", "orders").Code)
}

func TestMessagesArePushedOnlyToPermittedClients(t *testing.T) {
	t.Parallel()
	c, _ := startWithAccounts(t)
	b, operator, billing := c.brokers[0], c.as(t, "operator"), c.as(t, "billing")
	const heartbeat = `{"clientID":%q,"producerDataSet":[{"groupName":"payroll"}]}`
	billing.must(remoting.Heartbeat, fmt.Sprintf(heartbeat, "intruder"))
	check := b.master.Load().producerToCheck("payroll")
	half := pending.Message{Header: pending.Header{Topic: "salaries"}, Record: make([]byte, 128)}
	require.ErrorContains(t, check(t.Context(), half), "no connected producer")

	operator.must(remoting.Heartbeat, fmt.Sprintf(heartbeat, "payer"))
	payer, intruder := b.groups.producers.Client("payer"), b.groups.producers.Client("intruder")
	for topic, want := range map[string]*remoting.Conn{"salaries": payer, "orders": intruder} {
		got, err := b.permittedProducer(intruder, "payroll", topic)
		require.NoError(t, err)
		require.Same(t, want, got, topic)
	}

	billing.refused(remoting.NoPermission, "another account", remoting.Heartbeat, fmt.Sprintf(heartbeat, "payer"))
	billing.refused(remoting.NoPermission, "another account", remoting.UnregisterClient, "",
		"clientID", "payer", "producerGroup", "payroll")
	c.as(t, "billing").must(remoting.Heartbeat, fmt.Sprintf(heartbeat, "intruder")) // it has reconnected
}

func TestAConsumerThatLosesItsPermissionLeavesItsGroup(t *testing.T) {
	t.Parallel()
	c, path := startWithAccounts(t)
	b, billing := c.brokers[0], c.as(t, "billing")
	const heartbeat = `{"clientID":"c","consumerDataSet":[{"groupName":%q,"subscriptionDataSet":[{"topic":"orders"}]}]}`
	billing.must(remoting.Heartbeat, fmt.Sprintf(heartbeat, "billing"))
	billing.refused(remoting.NoPermission, `group "other"`, remoting.Heartbeat, fmt.Sprintf(heartbeat, "other"))
	require.Equal(t, 1, b.groups.size("billing"), "a permitted consumer of the same connection stays")

	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(testAccounts, "PUB|SUB", "PUB", 1)), 0o600))
	require.Eventually(t, func() bool {
		_, err := billing.ask(remoting.Heartbeat, fmt.Sprintf(heartbeat, "billing"))
		return caller.IsFinal(err) && b.groups.size("billing") == 0
	}, patience, 20*time.Millisecond)
}

func TestAnAbandonedTransactionIsOnlyForAdmins(t *testing.T) {
	t.Parallel()
	c, _ := startWithAccounts(t)
	m, billing := c.brokers[0].master.Load(), c.as(t, "billing")
	stored := func(topic string) int64 {
		msg := &message.Message{Topic: "orders", Born: time.Now(), Body: []byte("x")}
		divert(msg, topic)
		require.NoError(t, m.append(t.Context(), m.ack, msg))
		return msg.Position
	}
	billing.refused(remoting.NoPermission, "admin account", remoting.ViewMessageByID, "", "offset", stored(abandonedTopic))
	billing.must(remoting.ViewMessageByID, "", "offset", stored(delayTopic))
}

func TestAccountsAreReloaded(t *testing.T) {
	t.Parallel()
	c, path := startWithAccounts(t)
	billing := c.as(t, "billing")
	billing.must(remoting.SendMessage, "x", "topic", "orders")
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(testAccounts, "PUB|SUB", "DENY", 1)), 0o600))
	// The consumer is connected already, and ends when it loses its permission.
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	err := billing.client.Consume(ctx, "billing", "orders", func(message.Message) {})
	require.ErrorContains(t, err, "permission SUB")
	billing.refused(remoting.NoPermission, "permission PUB", remoting.SendMessage, "x", "topic", "orders")

	c.stop(0, 1)
	require.NoError(t, os.WriteFile(path, []byte(testAccounts+"  admin: perhaps"), 0o600))
	_, err = openBroker(c.configs[0], logger())
	require.ErrorContains(t, err, "line 9: expected true or false")
}

// tlsSettings returns the lines that give a new certificate to each of the key prefixes.
func tlsSettings(t *testing.T, ca *secure.Authority, root secure.Pair, node string, prefixes ...string) (lines string) {
	pair, err := ca.Node(node, []string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	files := map[string][]byte{"certPath": pair.Cert, "keyPath": pair.Key, "trustCertPath": root.Cert}
	for _, prefix := range prefixes {
		for key, content := range files {
			line, _ := writeSetting(t, prefix+key, string(content))
			lines += line
		}
	}
	return lines
}

func TestASlaveJoinsAMasterThatRequiresTLSAndAnAccount(t *testing.T) {
	t.Parallel()
	ca, root, err := secure.NewAuthority("c", 24*time.Hour)
	require.NoError(t, err)
	common, _ := aclSettings(t)
	common += tlsSettings(t, ca, root, "a", "tls.server.", "tls.client.") + "\nbrokerName=a\nbrokerIP1=127.0.0.1" +
		"\ntls.server.mode=enforcing\ntls.server.need.client.auth=require\ntls.enable=true"
	settings, err := config.Parse(common)
	require.NoError(t, err)
	c := startCluster(t)
	c.names = openNameServerWithTLS(t, settings.TLS)
	port := freePorts(t, 2)
	for i, role := range []string{"brokerRole=ASYNC_MASTER", "brokerRole=SLAVE\nbrokerId=1"} {
		settings, err := config.Parse(fmt.Sprintf("%s\n%s\nhaListenPort=%d\nbindAddress=127.0.0.1\nlistenPort=0\n"+
			"namesrvAddr=%s\nstorePathRootDir=%s", common, role, port+i, c.names.Addr(), filepath.ToSlash(t.TempDir())))
		require.NoError(t, err)
		b, err := openBroker(settings, logger())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, b.Close()) })
		c.brokers = append(c.brokers, b)
	}
	require.Eventually(t, c.brokers[1].hasJoined, patience, 5*time.Millisecond)
	_, err = c.as(t, "operator").ask(remoting.GetBrokerConfig, "")
	require.ErrorIs(t, err, remoting.ErrDisconnected, "without TLS")
	client := c.brokers[0].newClient(c.names.Addr())
	defer client.Close()
	shown := (&one{t, c.brokers[0], client}).must(remoting.GetBrokerConfig, "")
	require.NotContains(t, string(shown.Body), "secret")
}

func openNameServerWithTLS(t *testing.T, settings config.TLS) *namesrv.Server {
	endpoint, err := tlsconn.Load(settings)
	require.NoError(t, err)
	s, err := namesrv.OpenWith("127.0.0.1:0", endpoint.Accept, logger())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

func TestAccountsAndTLSApplyAtTheNextMaster(t *testing.T) {
	t.Parallel()
	ca, root, err := secure.NewAuthority("c/a", 24*time.Hour)
	require.NoError(t, err)
	accounts, _ := aclSettings(t)
	port := freePorts(t, 3)
	var files []string
	for _, node := range []string{"n0", "n1", "n2"} {
		files = append(files, fmt.Sprintf("brokerClusterName=c\nbrokerName=a\nenableDLegerCommitLog=true\n"+
			"dLegerSelfId=%s\ndLegerPeers=n0-127.0.0.1:%d;n1-127.0.0.1:%d;n2-127.0.0.1:%d", node, port, port+1, port+2)+
			accounts+tlsSettings(t, ca, root, node, "tls.replication."))
	}
	c := startCluster(t, files...)
	billing := c.as(t, "billing").client
	mustSend(t, billing, "orders", "before")
	require.Eventually(t, func() bool {
		return c.brokers[0].hasJoined() && c.brokers[1].hasJoined() && c.brokers[2].hasJoined()
	}, patience, 5*time.Millisecond)
	old := c.master()
	c.stop(old, old+1)
	mustSend(t, billing, "orders", "after")
	_, err = billing.Send(t.Context(), "salaries", []byte("x"), "")
	require.ErrorContains(t, err, "permission PUB")

	// The replication port shows the node's certificate.
	next := c.brokers[c.master()]
	conn, err := next.security.replication.Dial(t.Context(), next.replication)
	require.NoError(t, err)
	defer conn.Close()
	name, _ := secure.NameOf(conn)
	require.Equal(t, next.config.Self, name)
}

func TestAMasterAndItsSlaveReplicateOverTLS(t *testing.T) {
	t.Parallel()
	ca, root, err := secure.NewAuthority("DefaultCluster/a", 24*time.Hour)
	require.NoError(t, err)
	port := freePorts(t, 2)
	file := func(port int, node string) string {
		return fmt.Sprintf("brokerName=a\nhaListenPort=%d", port) + tlsSettings(t, ca, root, node, "tls.replication.")
	}
	c := startCluster(t, file(port, "master"), file(port+1, "slave-1")+"\nbrokerRole=SLAVE\nbrokerId=1")
	client := c.client()
	mustSend(t, client, "orders", "x")
	require.Eventually(t, c.brokers[1].hasJoined, patience, 5*time.Millisecond)
	conn, err := c.brokers[1].security.replication.Dial(t.Context(), c.brokers[0].replication)
	require.NoError(t, err)
	name, _ := secure.NameOf(conn)
	conn.Close()
	require.Equal(t, "master", name)

	c.stop(1, 2)
	c.startAsSlave(1, 1) // a new disk needs no new certificate, and neither does a promotion
	c.stopInStep(0, 1)
	c.promote(1)
	renamed, err := config.Parse(file(port, "slave-2"))
	require.NoError(t, err)
	c.configs[0].TLS = renamed.TLS
	_, err = openBroker(c.configs[0], logger())
	require.ErrorContains(t, err, "expected a certificate for the node master")
	c.startAsSlave(0, 2)
	require.Equal(t, []string{"x"}, pullAll(t, client, c.brokers[0].address, "orders", 1))
}
