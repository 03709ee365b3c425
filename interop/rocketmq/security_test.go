package clients

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

const accounts = `
accounts:
- {accessKey: operator, secretKey: operator-secret, admin: true}
- accessKey: billing
  secretKey: billing-secret
  topicPerms: [orders=PUB|SUB]
  groupPerms: [billing=SUB]
`

// privateFile writes a file below dir, and returns its path.
func privateFile(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// withAccounts returns the settings of a broker with the accounts.
func withAccounts(t *testing.T) []string {
	home := t.TempDir()
	privateFile(t, home, "conf/plain_acl.yml", accounts)
	return []string{"aclEnable=true", "rocketmqHome=" + home}
}

// mutualTLS returns a tls.config.file in which one self-signed certificate has every role.
func mutualTLS(t *testing.T) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "test"}, IsCA: true, BasicConstraintsValid: true,
		DNSNames: []string{"n0", "n1", "n2"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		KeyUsage:    x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	dir := t.TempDir()
	certPath := privateFile(t, dir, "cert", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})))
	keyPath := privateFile(t, dir, "key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})))
	lines := []string{"tls.enable=true", "tls.test.mode.enable=false", "tls.server.mode=enforcing",
		"tls.server.need.client.auth=require", "tls.server.authClient=true", "tls.client.authServer=true"}
	for _, role := range []string{"tls.server.", "tls.client.", "tls.replication."} {
		lines = append(lines, role+"certPath="+certPath, role+"keyPath="+keyPath, role+"trustCertPath="+certPath)
	}
	return privateFile(t, dir, "tls.properties", strings.Join(lines, "\n"))
}

// killMasterForGood kills the master once the other brokers can replace it.
func (c *cluster) killMasterForGood() {
	c.t.Helper()
	for _, b := range c.brokers {
		require.Eventually(c.t, func() bool {
			return strings.Contains(b.said(c.t), "the broker is open")
		}, waitTime, 20*time.Millisecond)
	}
	c.master().stop(syscall.SIGKILL)
	c.master()
}

func TestJavaWithAccountAndTLS(t *testing.T) {
	file := mutualTLS(t)
	extra := append(withAccounts(t), "tls.config.file="+file,
		"transactionTimeOut=1000", "transactionCheckInterval=1000")
	c := &cluster{t: t, names: testproc.Address(t), extra: extra}
	names := &process{program: program, args: []string{"namesrv", "-listen", c.names, "-tls", file}, log: file + ".log"}
	names.start(t)
	t.Cleanup(func() { names.stop(syscall.SIGTERM) })
	c.startBrokers("n0.conf", "n1.conf", "n2.conf")

	send := exec.Command(program, "send", "-n", c.names, "-tls", file, "orders", "command")
	send.Env = append(os.Environ(), "ROCKETMQ_ACCESS_KEY=billing", "ROCKETMQ_SECRET_KEY=billing-secret")
	output, err := send.CombinedOutput()
	require.NoError(t, err, "%s", output)

	j := c.startJVM("-Dtls.enable=true", "-Dtls.config.file="+file)
	create := []string{"updateTopic", "-c", "RaftCluster", "-t", "salaries"}
	privateFile(t, j.home, "conf/tools.yml", "accessKey: billing\nsecretKey: billing-secret")
	_, failure := j.tryAdmin(create...)
	require.Contains(t, failure, "needs an admin account")
	privateFile(t, j.home, "conf/tools.yml", "accessKey: operator\nsecretKey: operator-secret")
	require.Contains(t, j.admin(create...), "success")

	j.call("Secured.start")
	j.call("Secured.send", "JSON", "orders", "json")
	j.call("Secured.send", "ROCKETMQ", "orders", "binary")
	j.call("Secured.send", "ROCKETMQ", "orders", "batch 1", "batch 2")
	c.killMasterForGood()
	require.EventuallyWithT(t, func(t *assert.CollectT) { // the new master may not have opened its address yet
		_, failure := j.tryCall("Secured.send", "ROCKETMQ", "orders", "again")
		assert.Empty(t, failure)
	}, waitTime, 50*time.Millisecond)
	j.call("Secured.transact")
	_, failure = j.tryCall("Secured.send", "ROCKETMQ", "salaries", "x")
	require.Contains(t, failure, `needs the permission PUB for topic "salaries"`)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.Equal(t, "[again, batch 1, batch 2, binary, checked, command, committed, json]",
			j.call("Secured.received"))
	}, waitTime, 50*time.Millisecond)
	for _, b := range c.brokers {
		require.NotContains(t, b.said(t), "-secret")
		require.NotContains(t, b.said(t), "signature is wrong")
	}
}

// The Go client has no TLS.
func TestGoWithAccount(t *testing.T) {
	c := startClusterWith(t, withAccounts(t), "n0.conf", "n1.conf", "n2.conf")
	account := primitive.Credentials{AccessKey: "billing", SecretKey: "billing-secret", SecurityToken: "a token"}
	p := c.producer(t, producer.WithCredentials(account))
	send := func(bodies ...string) {
		require.EventuallyWithT(t, func(collect *assert.CollectT) { // until the master is in the route
			var batch []*primitive.Message
			for _, body := range bodies {
				batch = append(batch, primitive.NewMessage("orders", []byte(body)).WithKeys([]string{"<世界>"}))
			}
			_, err := p.SendSync(t.Context(), batch...)
			assert.NoError(collect, err)
		}, waitTime, 50*time.Millisecond)
	}
	send("again")
	c.killMasterForGood()
	send("batch 1", "batch 2")
	_, err := p.SendSync(t.Context(), primitive.NewMessage("salaries", []byte("x")))
	require.ErrorContains(t, err, "needs the permission PUB")
	wrong := c.producer(t, producer.WithInstanceName(t.Name()+"wrong"),
		producer.WithCredentials(primitive.Credentials{AccessKey: "billing", SecretKey: "wrong"}))
	_, err = wrong.SendSync(t.Context(), primitive.NewMessage("orders", []byte("x")))
	require.ErrorContains(t, err, "the signature is wrong")

	var r received
	take := func(ctx context.Context, messages ...*primitive.MessageExt) consumer.ConsumeResult {
		if m := messages[0]; string(m.Body) == "again" && m.ReconsumeTimes == 0 {
			concurrently, _ := primitive.GetConcurrentlyCtx(ctx)
			concurrently.DelayLevelWhenNextConsume = 1
			return consumer.ConsumeRetryLater
		}
		return r.succeed(ctx, messages...)
	}
	c.consume(t, "billing", "orders", take, consumer.WithCredentials(account))
	r.await(t, 3)
}
